"""The repaired algorithm of HAMMER2's cluster layer, in plain Python. README.md has the order of reading."""
