"""The proof of the votes and the marks. Read ``goals`` and then ``reference``; the other modules can wait."""
