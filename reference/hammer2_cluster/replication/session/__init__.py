"""Steps 1 to 3: one client elects, recovers, writes and reads."""
