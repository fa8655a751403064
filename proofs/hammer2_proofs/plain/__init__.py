"""The z3 proof of the plain port. Read ``proof`` and then ``reference``; the other modules can wait."""
