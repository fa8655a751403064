"""The model checker and mutation testing, which the checks of several subjects use."""
