"""A new file is written in runs of blocks."""

from itertools import pairwise
from random import Random

import pytest

import hammer2_cluster as h2
from hammer2_cluster.storage.files.file_data import BLOCK_BYTES, RUN_BLOCKS, blocks_of
from hammer2_cluster.storage.tree import insertion
from hammer2_cluster.storage.tree.chains import StoredChains

RUN_BYTES = RUN_BLOCKS * BLOCK_BYTES
CONTENT = Random(0).randbytes(2 * RUN_BYTES + 1025)


@pytest.mark.parametrize(
    "cuts", [(), (0, 1, 2), (BLOCK_BYTES - 1, BLOCK_BYTES), (BLOCK_BYTES, 3 * BLOCK_BYTES + 7, 3 * BLOCK_BYTES + 8)]
)
def test_pieces_of_any_length_become_the_same_blocks(cuts):
    pieces = [CONTENT[a:b] for a, b in pairwise((0, *cuts, None))]
    assert [*blocks_of(pieces)] == [CONTENT[at : at + BLOCK_BYTES] for at in range(0, len(CONTENT), BLOCK_BYTES)]


@pytest.mark.slow
@pytest.mark.parametrize("size", [RUN_BYTES - 1, RUN_BYTES, RUN_BYTES + 1, len(CONTENT)])
def test_a_file_may_end_anywhere_in_a_run(size):
    with h2.create(size=4 << 20) as cluster:
        cluster.put("a", CONTENT[:size])
        assert cluster.get("a") == CONTENT[:size]
        assert [(report.in_step, report.copied) for report in cluster.resync()] == [(True, 0)] * 3


def refuse_a_block_within_a_run(monkeypatch, nodes):
    create = StoredChains.create

    async def refusing(self, parent, item, pmp, key, *rest):
        if parent.chain.hmp in nodes and key == RUN_BYTES + BLOCK_BYTES:
            return insertion.NO_SPACE
        return await create(self, parent, item, pmp, key, *rest)

    monkeypatch.setattr(StoredChains, "create", refusing)


@pytest.mark.slow
@pytest.mark.parametrize("node", range(3))
def test_a_node_that_fails_within_a_run_gets_the_file_from_the_others(tmp_path, monkeypatch, node):
    refuse_a_block_within_a_run(monkeypatch, {node})
    h2.create(tmp_path, size=4 << 20).close()
    with h2.open(tmp_path, auto_resync=False) as cluster:
        cluster.put("a", CONTENT)
        assert node in cluster.warnings
        assert cluster.resync()[node].copied
    with h2.rescue(tmp_path / f"{node}.img") as image:
        assert image.get("a") == CONTENT


@pytest.mark.slow
def test_a_put_has_no_effect_if_a_majority_fails_within_a_run(monkeypatch):
    refuse_a_block_within_a_run(monkeypatch, {0, 1})
    with h2.create(size=4 << 20) as cluster:
        cluster.put("a", b"old")
        with pytest.raises(h2.NoQuorumError):
            cluster.put("a", CONTENT)
        assert cluster.get("a") == b"old"
