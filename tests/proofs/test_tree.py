"""The random runs on a tree find each repair that is taken back, and report it in a few steps."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from examples.repaired import callers
from hammer2_oracle.cli import main
from hammer2_plain import failures, healing
from hammer2_proofs.common.pieces import NotPassed
from hammer2_proofs.folders.testing import Request, pieces_of
from hammer2_proofs.support.broken_rule import BROKEN_RULE
from hammer2_proofs.threads.tree import Node, entries_of
from hammer2_proofs.tree import rules
from hammer2_proofs.tree.disks import StoredTree
from hammer2_proofs.tree.faults import Faults
from hammer2_spec.vocabulary import PfsType
from tests.reference.proofs.plain.test_commands import replay, run
from tests.support.port_kit import replace_once

pytestmark = pytest.mark.slow

TOPOLOGY, ASCENT = "hammer2_plain/topology.py", "hammer2_plain/ascent.py"
LOOKUPS, WRITES, FAILURES = "hammer2_plain/lookups.py", "hammer2_plain/writes.py", "hammer2_plain/failures.py"

MOVE = "check(topology.move(below, old_parent, new_parent, entry, 0, Blockref(key=new_key)))"
DELETE_AND_RENAME = """check(topology.delete(below, old_parent, copy_of(held, entry, 0), 0))
        if topology.rename(below, new_parent, copy_of(held, entry, 0), 0, Blockref(key=new_key)):
            topology.rename(below, find_room(held, source_guard, key), copy_of(held, entry, 0), 0, Blockref(key=key))
            raise Refused"""

REPAIRS = {
    "callers-delete-and-then-rename": ("callers.py", MOVE, DELETE_AND_RENAME, rules.AS_BEFORE),
    "F51-a-marked-node-votes": (LOOKUPS, "if error_of(cparent, slot):", "if cparent.member(slot).error:", rules.RESULT),
    "F52-in-create": (TOPOLOGY, "begin_insertion(below, cparent, slots)", "True", rules.ONE_TID),
    "F52-in-move": (TOPOLOGY, "begin_insertion(below, target, movable(source, target, cluster))", "1", rules.ONE_TID),
    "F53-an-unfilled-entry": (TOPOLOGY, " or (chain is not None and chain.error != 0)", "", rules.ONE_TREE),
    "F54-a-hopeless-write": (WRITES, "if not is_enough(cluster, set(able)):", "if False:", rules.QUORUM_STAYS),
    "put-back-without-a-lookup": (
        TOPOLOGY,
        "below.chain_lookup(source.array[slot], 0, old.key, old.key, Lookup.NOLOCK)",
        "None, 0",
        rules.PRECONDITIONS,
    ),
}
OTHER_EDITS = {
    "no-ascent-to-a-lower-key": (ASCENT, "key_beg < chain.bref.key or ", "", rules.PRECONDITIONS),
    "no-ascent-to-a-higher-key": (ASCENT, " or key_end > last_key", "", rules.PRECONDITIONS),
    "an-ascent-carries-nothing": (ASCENT, "carry_references(below, cparent, slot, block)", "", rules.PRECONDITIONS),
    "attach-carries-nothing": (TOPOLOGY, "carry_references(below, cparent, slot, table)", "", rules.PRECONDITIONS),
    "put-back-carries-nothing": (TOPOLOGY, "carry_references(below, source, slot, table)", "", rules.PRECONDITIONS),
    "put-back-keeps-a-reference": (TOPOLOGY, "below.chain_drop(found)", "", rules.NO_LEAK),
    "an-undo-marks-all": (TOPOLOGY, "old[slot]):", "old[slot]) and False:", rules.NO_MARK),
    "resize-doubles": (
        WRITES,
        "cluster.member(slot), nradix,",
        "cluster.member(slot), nradix + 1,",
        "after_success_each_node_has_the_size_or_is_marked",
    ),
    "resize-on-full-disks": (
        WRITES,
        "        return ERROR_NO_ROOM\n    for slot in slots:",
        "        pass\n    for slot in slots:",
        rules.QUORUM_STAYS,
    ),
    "mount-takes-the-oldest": (FAILURES, "max(voters.values())", "min(voters.values())", rules.DURABLE),
}
EDITS = REPAIRS | OTHER_EDITS


@pytest.fixture
def copy(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert CliRunner().invoke(main, ["harness", "plain", "copy"]).exit_code == 0
    return Path("copy")


@pytest.mark.parametrize("name", [*REPAIRS, *(pytest.param(name, marks=pytest.mark.long) for name in OTHER_EDITS)])
def test_the_default_runs_find_a_wrong_copy(name, copy):
    file, old, new, rule = EDITS[name]
    replace_once(copy / file, old, new)
    [piece] = pieces_of(Request(copy, "tree"))
    with pytest.raises(NotPassed) as failure:
        piece()
    assert str(failure.value).startswith(f"{BROKEN_RULE}{rule}\n")
    assert 0 < str(failure.value).count("\nstep ") <= 8


def test_a_failure_of_other_callers_is_repeated_by_its_last_line(copy):
    Path("mine.py").write_text("from callers import *\ndef scan(*arguments):\n    return 1 // 0\n")
    failed = run(copy, "--only=tree", "--seed=7", "--callers=mine.py")
    assert "ZeroDivisionError" in failed.stdout
    assert failed.stdout.count("\nstep ") == 1
    assert replay(failed).stdout == failed.stdout


def test_a_resync_keeps_a_flushed_snapshot_that_its_source_lacks():
    tree = StoredTree((Node(PfsType.MASTER, 9),) * 3, Faults())
    tree.disconnect(0)
    callers.snapshot(tree, "7")
    assert (failures.flush(tree, tree.pfs), healing.heal(tree, tree.pfs)) == (0, 0)
    tree.disconnect(1)
    assert healing.heal(tree, tree.pfs) == 0  # it copies node 0
    assert [7 in entries_of(chain) for chain in tree.super_roots.members().values()] == [False, True, True]
