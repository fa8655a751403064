"""The checks of the file store: the model of its locks, the schedule explorer and the simulation."""
