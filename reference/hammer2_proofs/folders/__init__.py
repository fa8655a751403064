"""Prove and test a folder with the plain port. This joins its own checks with those that need the reference."""
