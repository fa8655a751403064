"""Every step of `make verify` fails when a bug is injected into a copy of the sources that it checks."""

import compileall
import lzma
import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from itertools import islice
from pathlib import Path
from py_compile import PycInvalidationMode
from typing import NamedTuple

import pytest

from hammer2_oracle.selfcheck.verify.steps import STEPS, named
from hammer2_proofs.engines.mutation.injection import rewritten
from tests.support.paths import ROOT


class Bug(NamedTuple):
    """A bug, the step's command narrowed to where the bug shows, and the expected output."""

    file: str
    before: str
    after: str
    command: Sequence[str]
    expected: str

    def injected_into(self, source: str) -> str:
        """Return the file's source with the bug. Python is matched by its syntax tree, and C by its text."""
        if self.file.endswith(".py"):
            return rewritten(source, self.before, self.after)
        assert source.count(self.before) == 1
        return source.replace(self.before, self.after)


def program(*words: str) -> list[str]:
    return ["-m", "hammer2_oracle", *words]


def narrowed(module: str, *statements: str) -> list[str]:
    """Return the arguments that run a step's module after shortening its lists."""
    return ["-c", f"import {module} as m; {'; '.join(statements)}; raise SystemExit(m.main())"]


def first_run(number: int) -> list[str]:
    """Return the arguments for one of the explorer's runs."""
    return narrowed("hammer2_proofs.store.protocol.verification", f"m.STANDARD = m.STANDARD[{number}:{number + 1}]")


DECISION = "impl/hammer2_cluster/original/resolve.py", "nmasters >= nquorum", "nmasters > nquorum"
CREATE = "impl/hammer2_cluster/original/topology.py", "cluster.refs = 1", "cluster.refs = 2"
CHECK, XOP = "impl/hammer2_cluster/upstream/cluster_check.py", "impl/hammer2_cluster/upstream/xop.py"
C_EXAMPLE = "oracle/hammer2_oracle/harnesses/example_cluster.c"
VOTE = ["-m", "hammer2_proofs.upstream.vote"]
THREAD, SYNC = "impl/hammer2_cluster/upstream/sync/thread.py", ["-m", "hammer2_proofs.upstream.sync"]
BUGS = {
    "recorded-votes": Bug(CHECK, "flags |= NOSOFT", "flags |= 0", program("check", "check.jsonl"), " diverged"),
    "check-proofs": Bug(
        CHECK, "repairs.wait_for_pending or slot.chain.tid == 0", "slot.chain.tid == 0", [*VOTE, "prove"], ": refuted"
    ),
    "c-example": Bug(
        C_EXAMPLE,
        "modify_tid < limit",
        "modify_tid < (uint32_t)limit",
        program("prove", "--source", C_EXAMPLE, "--decision", "check", "--semantics", "upstream", "--slots", "1"),
        "refuted with 1 slot",
    ),
    "collect-interleavings": Bug(
        XOP, "gone and not flags & NULL", "gone and flags & NULL", [*VOTE, "explore"], "Reproduce with"
    ),
    "advice": Bug(
        "spec/hammer2_spec/upstream/vote/advice.py",
        '("clear_flags",)',
        '("clear_flags", "wait_for_pending")',
        [*VOTE, "advice"],
        "wait_for_pending breaks the_scan_terminates",
    ),
    "callers": Bug(
        XOP,
        "code != EDEADLK or repairs.report_conflict",
        "code != EDEADLK or True",
        [*VOTE, "callers"],
        "the callers reach other",
    ),
    "collect-random": Bug(XOP, "chain.key < cursor", "chain.key <= cursor", [*VOTE, "random"], "Reproduce with"),
    "recorded-syncs": Bug(
        THREAD, "max(mine.snap, theirs.snap)", "theirs.snap", program("check", "sync.jsonl"), "tree at /"
    ),
    "recorded-real": Bug(
        "impl/hammer2_cluster/upstream/sync/disk.py",
        "child.type != INODE or child.is_queued or self._repairs.deep_flush",
        "child.type != INODE or True or self._repairs.deep_flush",
        program("check", "data/real/records/real-disk-public.jsonl.xz"),
        "tree at /",
    ),
    "sync-orders": Bug(
        THREAD,
        "resize(mine, theirs.bytes, tid=0, has_space=code == OK)",
        "resize(mine, theirs.bytes, tid=tid, has_space=code == OK)",
        [*SYNC, "explore"],
        "is refuted with",
    ),
    "sync-advice": Bug(
        "spec/hammer2_spec/upstream/sync/findings.py",
        '(("resize",), ("scan_inodes_only",), ("avoid_panics",))',
        '(("vote",), ("scan_inodes_only",), ("avoid_panics",))',
        [*SYNC, "advice"],
        "vote breaks ",
    ),
    "sync-random": Bug(THREAD, "mine.attr = theirs.attr", "pass", [*SYNC, "random"], "fails with all repairs"),
    "recorded-calls": Bug(*DECISION, program("check", "--records", "300", "resolve.jsonl"), " diverged"),
    "recorded-traces": Bug(*CREATE, program("check", "--records", "300", "traces.jsonl"), "refs"),
    "every-small-configuration": Bug(
        *DECISION,
        narrowed(
            "hammer2_proofs.original.decision.enumeration",
            "m.CAMPAIGNS = (m.Campaign('tiny', 2, (0,), (m.SEED,), 7824),)",
        ),
        "Reproduce with: ",
    ),
    "proofs": Bug(*DECISION, program("prove", "equivalence: quorum, 1 slots: reached"), "refuted "),
    "properties": Bug(
        *DECISION,
        narrowed(
            "hammer2_proofs.original.decision.matrix",
            "stored = m.load()",
            "stored['rows'] = stored['rows'][3:4]",
            "m.load = lambda: stored",
            "m.PROPERTIES = m.PROPERTIES[3:4]",
        ),
        "a_majority_of_sound_masters_at_one_tid_is_enough: ",
    ),
    "mutation": Bug(
        "proofs/hammer2_proofs/engines/mutation/mutants.py",
        "_functions(statement)",
        "list(_functions(statement))[1:]",
        program("prove", "--mutation"),
        "expected",
    ),
    "operations": Bug(
        *CREATE,
        narrowed(
            "hammer2_proofs.original.operations.__main__",
            "import hammer2_proofs.original.operations.search as s",
            "s.QUESTIONS = {}",
            "m.PROGRAMS = {'create': m.PROGRAMS['create']}",
            "m.WORLDS = {'two masters': m.WORLDS['two masters']}",
        ),
        "create on ",
    ),
    "original-advice": Bug(
        "spec/hammer2_spec/original/decision/advice.py",
        '("honest_access",)',
        '("ranked_soft",)',
        narrowed(
            "hammer2_proofs.original.operations.advice", "m.GROUPS = ()", "m.RESOLVE_GROUPS = m.RESOLVE_GROUPS[:1]"
        ),
        "ranked_soft breaks ",
    ),
    "contracts": Bug(
        "impl/hammer2_cluster/original/accessors.py",
        "chain.flags &= ~flags",
        "chain.flags &= ~flags | 1 << 10",
        ["tools/contracts.py", "original.accessors.clr_chainflags"],
        "refuted",
    ),
    "survival": Bug(
        "spec/hammer2_spec/store/protocol/sessions.py",
        "m.promise and node.promised >= client.epoch",
        "m.promise and node.promised > client.epoch",
        narrowed(
            "hammer2_proofs.store.survival.__main__",
            "m.PARTS = {'link': lambda update: m.prove_link(update, [(1, 2, 2)])}",
        ),
        "refuted: 1 master: Promise",
    ),
    "calibration": Bug(
        "proofs/hammer2_proofs/engines/explorer/calibration.py",
        "m.masters // 2 + 1",
        "m.masters // 2",
        first_run(1),
        "broken",
    ),
    "protocol": Bug(
        "spec/hammer2_spec/store/protocol/state.py", "m.masters // 2 + 1", "m.masters // 2", first_run(3), "broken"
    ),
    "schedules": Bug(
        "impl/hammer2_cluster/store/replication/state/numbering.py",
        "tids[client.prior_tid] + 1",
        "tids[client.prior_tid]",
        narrowed(
            "hammer2_proofs.store.schedules.__main__",
            "m.trial = m.never_taken = lambda *_, **__: []",
            "m.STANDARD = [m.Scenario('tiny', (('write',),), masters=2)]",
        ),
        "Reproduce with: ",
    ),
    "interleavings": Bug(
        "impl/hammer2_cluster/store/tree/locks.py",
        "shared and not self.is_exclusive",
        "not self.is_exclusive",
        narrowed(
            "hammer2_proofs.original.interleavings.__main__",
            "m.STANDARD = [m.Replay([m.BASIC[0]._replace(steps=())], 2)]",
        ),
        "an_exclusive_lock_excludes is violated",
    ),
    "locking": Bug(
        "spec/hammer2_spec/store/locking.py",
        "return lock._replace(stamp=new_stamp)",
        "return lock",
        ["-m", "hammer2_proofs.store.protocol.locking"],
        "violated: no client uses a node that changed behind its back",
    ),
    "state-machine": Bug(
        "impl/hammer2_cluster/store/tree/promises.py",
        "epoch.to_bytes",
        "(0).to_bytes",
        ["-m", "hammer2_proofs.store.stateful", "--depth", "1", "--runs", "0"],
        "Reproduce with:",
    ),
    "findings": Bug(
        "impl/hammer2_cluster/original/locking.py",
        "if on.semantics.cleared_access:",
        "if False:",
        narrowed(
            "hammer2_oracle.selfcheck.verify.defects",
            "m.KINDS = [m.KINDS[2]._replace(entries=lambda: [F46])]",
            "F46 = m.entries()['F46']",
        ),
        "still fails with the repair",
    ),
    "tests": Bug(
        "impl/hammer2_cluster/store/replication/disks/tree_diff.py",
        "(self.what, self.tid) == (element_of(entry), entry.mirror_tid)",
        "self.what == element_of(entry)",
        ["-m", "pytest", "-q", "-m", "claims", "tests/cluster/store/replication/test_resync.py", "-k", "took_the_name"],
        "Reproduce with: ",
    ),
}


SLOW_STEPS = (
    "check-proofs",
    "collect-interleavings",
    "advice",
    "callers",
    "original-advice",
    "collect-random",
    "sync-orders",
    "sync-advice",
    "sync-random",
    "every-small-configuration",
    "proofs",
    "mutation",
)
"""Too slow to also run without the bug. Their expected output can only come from it."""


def test_every_standard_step_has_an_injected_bug() -> None:
    assert {named(name, STEPS).name for name in BUGS} >= {step.name for step in STEPS}


@pytest.fixture(scope="module")
def copy(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Copy and compile the sources, with a few hundred of the recorded calls and traces."""
    made = tmp_path_factory.mktemp("copy")
    for name in ("spec", "impl", "proofs", "oracle", "tools", "data", "tests"):
        shutil.copytree(ROOT / name, made / name, ignore=shutil.ignore_patterns("__pycache__"))
    for name in ("spec", "impl", "proofs", "oracle"):  # by hash, because a bug may change neither size nor time
        compileall.compile_dir(made / name, quiet=1, invalidation_mode=PycInvalidationMode.CHECKED_HASH)
    for name in ("resolve", "traces", "check", "sync"):
        with lzma.open(ROOT / "data" / "golden" / f"{name}-public.jsonl.xz") as records:
            (made / f"{name}.jsonl").write_bytes(b"".join(islice(records, 0, 3000, 10)))
    return made


def run(copy: Path, command: Sequence[str]) -> tuple[int, str]:
    """Run a command on the copy, and return its exit status and output."""
    paths = os.pathsep.join(str(copy / name) for name in ("spec", "impl", "proofs", "oracle", "tools"))
    done = subprocess.run(
        [sys.executable, *command],
        cwd=copy,
        env=os.environ | {"PYTHONPATH": paths, "PYTHONDONTWRITEBYTECODE": "1"},
        capture_output=True,
        text=True,
        check=False,
    )
    return done.returncode, done.stdout + done.stderr


@pytest.mark.slow
@pytest.mark.parametrize("step", BUGS)
def test_an_injected_bug_fails_its_step(copy: Path, step: str) -> None:
    bug = BUGS[step]
    file = copy / bug.file
    text = file.read_text(encoding="utf-8")
    broken = bug.injected_into(text)
    if step not in SLOW_STEPS:
        status, output = run(copy, bug.command)
        assert status == 0, output
    file.write_text(broken, encoding="utf-8")
    try:
        status, output = run(copy, bug.command)
    finally:
        file.write_text(text, encoding="utf-8")
    assert status == 1, output
    assert bug.expected in output
