"""What the checks of the reference share, beside ``support``."""
