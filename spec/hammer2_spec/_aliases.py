"""Released names and their present locations. hammer2_spec/_compat.py makes the old names work."""

MOVED = {
    "configuration": "decision.configuration",
    "master_count": "decision.master_count",
    "notation": "decision.notation",
    "properties": "decision.properties",
    "resolve": "decision.resolve",
}
"""The present name of each released module or package."""

RENAMED = {
    "protocol.ranks": {
        "MOST_SPREAD": "MAX_SPREAD",
    },
}
"""For each module, the present name of each released function, class or constant."""
