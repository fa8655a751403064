"""The checks of each claim, and their latest results."""
