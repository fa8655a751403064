"""The connection to the implementation under test: its process and the messages."""
