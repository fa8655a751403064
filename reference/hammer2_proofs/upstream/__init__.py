"""The checks of upstream's vote and resynchronization thread."""
