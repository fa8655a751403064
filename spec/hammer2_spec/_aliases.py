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
    "mounting": "replication.mounting",
    "mounting_model": "replication.mounting_model",
    "notation": "original.decision.notation",
    "participation": "replication.participation",
    "properties": "original.decision.properties",
    "protocol": "replication.protocol",
    "resolve": "original.decision.resolve",
    "semantics": "original.semantics",
    "snapshots": "replication.snapshots",
    "store.descent": "replication.descent",
    "store.merging": "replication.merging",
    "store.mounting": "replication.mounting",
    "store.mounting_model": "replication.mounting_model",
    "store.participation": "replication.participation",
    "store.protocol": "replication.protocol",
    "store.recovery": "replication.recovery",
    "store.recovery_model": "replication.recovery_model",
    "store.snapshots": "replication.snapshots",
    "store.survival": "replication.survival",
    "survival": "replication.survival",
    "sync": "upstream.sync",
    "vote": "upstream.vote",
}
"""The present name of each released module or package."""

RENAMED = {
    "replication.protocol.ranks": {
        "MOST_SPREAD": "MAX_SPREAD",
    },
}
"""For each module, the present name of each released function, class or constant."""
