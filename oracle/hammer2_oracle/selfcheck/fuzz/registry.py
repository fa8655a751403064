"""The packaged state machines, by import path so that `--help` does not load them."""

from typing import Final

MACHINES: Final = {
    "vote": "hammer2_proofs.upstream.vote.machine:VoteMachine",
    "sync": "hammer2_proofs.upstream.sync.machine:SyncMachine",
    "resolve": "hammer2_oracle.selfcheck.fuzz.resolve_machine:ResolveMachine",
    "operations": "hammer2_proofs.original.operations.machine:OperationsMachine",
    "interleavings": "hammer2_proofs.original.interleavings:InterleavingMachine",
    "cluster": "hammer2_proofs.store.stateful.machine:ClusterMachine",
}
WEIGHTS: Final = dict.fromkeys(MACHINES, 1) | {"interleavings": 4, "cluster": 12}
"""The shares of a round's time. The store has the most code, and the least of it is proved."""
RUNS: Final = {"vote": 4, "sync": 8, "resolve": 30, "operations": 12, "interleavings": 15, "cluster": 5}
"""The runs of a round that has no time limit. They divide its time roughly as the weights do."""
