"""Bugs that several tests share."""

from pathlib import Path

import pytest

from hammer2_proofs.engines.mutation.injection import Edit, read_bugs

BUGS = read_bugs(Path(__file__).with_name("interleaving_bugs.toml"))
HALF_IS_A_QUORUM = Edit("hammer2_cluster.original.resolve:quorum", "pfs_nmasters // 2 + 1", "(pfs_nmasters + 1) // 2")
A_MASTER_AHEAD_IS_BELIEVED = Edit(
    "hammer2_cluster.original.resolve:choose", "slot.tid == agreed.tid", "slot.tid >= agreed.tid"
)
NO_ROOM_FOR_A_RENAME = Edit(
    "hammer2_cluster.storage.tree.insertion:create",
    "size if child is None else 0",
    "size if child is None else volume.header.size",
)
A_REFUSED_RENAME_FAILS_NO_NODE = (
    Edit(
        "hammer2_cluster.storage.tree.insertion:rename",
        "chain.volume.fail(FullError(f'{chain.name} cannot be attached'))",
        "chain.volume.refused = None",
    ),
    Edit("hammer2_cluster.runners.front_end:FrontEnd.left", "self._nodes.report(self.me, chain)", "pass"),
)


def with_each_of_its_bugs(test):
    """Run a test once with each bug that names it as its check."""
    bugs = {name: bug for name, bug in BUGS.items() if bug.check == test.__name__}
    assert bugs, f"no bug names {test.__name__}"
    return pytest.mark.parametrize("bug", bugs.values(), ids=list(bugs))(test)
