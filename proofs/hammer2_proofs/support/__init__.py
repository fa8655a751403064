"""Process isolation and other utilities that the checkers share."""
