"""The specification of upstream HAMMER2 of 2020: its vote and its resynchronization thread."""
