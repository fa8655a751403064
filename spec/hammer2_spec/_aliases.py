"""Released module paths and their present locations, relative to this package unless they name another."""

MOVED = {
    "configuration": "decision.configuration",
    "master_count": "decision.master_count",
    "notation": "decision.notation",
    "properties": "decision.properties",
    "resolve": "decision.resolve",
}
