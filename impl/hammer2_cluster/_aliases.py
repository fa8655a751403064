"""Released names and their present locations. hammer2_spec/_compat.py describes the notation."""

from hammer2_spec._compat import moves

MOVED = moves({
    "": "store.local",
    "core": "chain_layer confirmed=slow_contracts objects outcomes patience=retry program runner waiting",
    "decision": "checked decisions=registry resolve",
    "filesystem": "store.directory store.file_data store.filesystem store.fsck store.pfs",
    "hammer2_proofs.operations": "model=chain_model",
    "hammer2_spec": "_compat",
    "operations": "accessors as_of contracts data life_cycle locking lookups modifying snapshot standing=membership "
    "topology",
    "replication": "checkpoint comparison control difference=tree_diff failures replacements "
    "replication.buffered=_released_writer resync room=reclaim sessions synchronization=resync_worker",
    "runners": "front_end loading node nodes simulated straight=sequential threaded",
    "store": "journal=write_digest lock_order promises",
})  # fmt: skip

RENAMED = {
    "api.directory": "+api.store_files",
    "api.health": "+core.timing",
    "api.line": "+api.fair_lock",
    "api.notes": "kept=injected_failures",
    "api.timed_device": "+core.timing",
    "device.queued": "+core.timing",
    "network.messages": "+core.timing",
    "network.node": "+core.timing",
    "network.remote": "+core.timing",
    "network.turns": "+core.timing",
    "replication.control": "+replication.numbering +replication.writer_queue",
    "replication.sessions": "+replication.session_context +replication.turn_taking",
}
