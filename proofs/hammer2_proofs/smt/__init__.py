"""The lifter, which translates Python functions to SMT formulas, and the solver interface."""
