"""Text and JSON reports of the commands."""
