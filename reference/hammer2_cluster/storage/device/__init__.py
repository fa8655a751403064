"""Block devices in files and in memory, with fault injection and crash simulation."""
