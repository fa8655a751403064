"""The health of a store: observations of its nodes, and the one function that classifies them."""
