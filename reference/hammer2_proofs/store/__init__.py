"""The checks of the file store: the model of its locks, the simulation and the enumeration of conditions."""
