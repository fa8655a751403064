"""Resync, replacement and the check of every block, on request or in the background."""
