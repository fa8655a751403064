"""The packaged state machines, by import path so that `--help` does not load them."""

from typing import Final

MACHINES: Final = {
    "vote": "hammer2_proofs.vote.machine:VoteMachine",
    "sync": "hammer2_proofs.sync.machine:SyncMachine",
    "resolve": "hammer2_oracle.selfcheck.fuzz.resolve_machine:ResolveMachine",
    "operations": "hammer2_proofs.operations.machine:OperationsMachine",
    "cluster": "hammer2_proofs.stateful.machine:ClusterMachine",
}
