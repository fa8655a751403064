"""The checks of each claim and their stored results."""
