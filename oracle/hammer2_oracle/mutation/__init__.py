"""The command that runs mutation testing, its table of targets, and the targets that need this package."""
