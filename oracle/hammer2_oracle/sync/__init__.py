"""Records of the resynchronization thread."""
