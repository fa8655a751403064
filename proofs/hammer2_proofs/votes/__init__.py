"""The proof of the votes and the marks. Read ``goals`` and then ``theorems``; the other modules can wait."""
