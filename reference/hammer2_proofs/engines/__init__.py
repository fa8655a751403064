"""The tools that the checks of all subjects share: the lifter, the model checker and mutation testing."""
