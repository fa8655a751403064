"""Released names and their present locations. hammer2_spec/_compat.py makes the old names work."""

MOVED = {
    "claims": "original.claims",
    "cluster_rules": "original.cluster_rules",
    "configuration": "original.decision.configuration",
    "decision": "original.decision",
    "findings": "original.findings",
    "literal_findings": "original.literal_findings",
    "locking": "store.locking",
    "locking_model": "store.locking_model",
    "master_count": "original.decision.master_count",
    "mounting": "store.mounting",
    "mounting_model": "store.mounting_model",
    "notation": "original.decision.notation",
    "participation": "store.participation",
    "properties": "original.decision.properties",
    "protocol": "store.protocol",
    "resolve": "original.decision.resolve",
    "semantics": "original.semantics",
    "snapshots": "store.snapshots",
    "survival": "store.survival",
    "sync": "upstream.sync",
    "vote": "upstream.vote",
}
"""The present name of each released module or package."""

RENAMED = {
    "store.protocol.ranks": {
        "MOST_SPREAD": "MAX_SPREAD",
    },
}
"""For each module, the present name of each released function, class or constant."""
