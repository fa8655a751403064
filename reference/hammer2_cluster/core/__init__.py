"""Types, errors and interfaces that every other layer uses."""
