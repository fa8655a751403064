"""One state machine over the real store: locks, changes, failures and repairs, checked against a dictionary."""
