"""The search of threads: callers of the plain port run on a small tree, in every schedule within a bound."""
