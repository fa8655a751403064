"""Build the plain port in C, with or without a bug."""

import subprocess
from itertools import batched
from pathlib import Path

from click.testing import CliRunner

from hammer2_oracle.cli import main
from tests.support.c_kit import HARNESSES, edited
from tests.support.toolchain_kit import needs

STRICT = ("-std=c99", "-pedantic", "-Wall", "-Wextra", "-Werror")
OF_THE_RECOVERY = ("failures.c", "healing.c")
DELETE = "hammer2_chain_delete(trans, directory, chain, flags);"
WITH_OLDER_MARKS = (
    f"hammer2_pfs_t *pfs = cluster->pmp, old = pfs ? *pfs : (hammer2_pfs_t){{0}}; {DELETE} if (pfs) *pfs = old;"
)
BUGS = {
    "delete stores older marks": (DELETE, WITH_OLDER_MARKS),
    "create ignores a damaged directory": ("return member(cparent, slot)->error ||", "return !cparent ||"),
    "an undo ignores a damaged directory": ("!chain->parent && !above->error", "!chain->parent"),
    "delete ignores a full node": ("contains(parents & ~full, slot)", "contains(parents, slot)"),
    "a refused move is not undone": ("if (is_refused) {", "if (is_refused && !took) {"),
    "move counts a node that has gone": ("took & trusted(cluster))", "took)"),
    "move marks no node": (
        "note_write(cluster->pmp, took, slots);",
        "note_write(cluster->pmp, slots, slots);",
    ),
    "move leaks what its undo finds": ("hammer2_chain_drop(found);", ""),
    "move undoes at the new key": ("flags, &old[slot]))", "flags, took ? &old[slot] : new_key))"),
    "a marked node votes in a search": ("asked & error_free_members(cparent)", "asked"),
    "heal mounts only once": ("round < HAMMER2_MAXCLUSTER / 2", "round < 1"),
    "heal keeps the broken voter": ("tid > hammer2_disk_root_tid", "tid < hammer2_disk_root_tid"),
    "heal mounts before it has tried a resync": (
        ".slots;\n    refill(pfs, is_soft);",
        ".slots;\n    if (!voters) refill(pfs, is_soft);",
    ),
    "heal renews the epoch after a failed flush": ("if (!error || used", "if (error >= 0 || used"),
    "heal lets a blank disk vote": ("voters = filled(read", "voters = (read"),
    "heal never renews the epoch": ("used_tids(pfs) >= HAMMER2_EPOCH / 2", "0"),
    "a blank disk votes in a mount": ("        roots = filled(roots);", "        (void)0;"),
    "a mount forgets the dropped writes": ("pfs->dropped |= pfs", "pfs->dropped &= pfs"),
    "a write is not noted as unflushed": ("pfs->unflushed |= took;", ""),
    "a new PFS ignores its slaves": (" && !filled(of_the_slaves).slots", ""),
    "a flush uses its tid again": ("return ++pfs->tid;", "return pfs->tid;"),
}
"""The old and the new text of each."""


def build_c_port(*edits, flags=STRICT, compiler="cc"):
    """Write it to the present folder and build it. Each pair of edits changes the one file that has its old text."""
    needs("clang" if compiler == "clang" else "a C compiler")
    names = [*(file.name for file in (HARNESSES / "plain").glob("*.[ch]")), "sample_hammer2.h"]
    files = [Path(name) for name in sorted(names)]
    for file in files:
        file.unlink(missing_ok=True)
    assert CliRunner().invoke(main, ["harness", "c-plain"]).exit_code == 0
    for old, new in batched(edits, 2, strict=True):
        [file] = [file for file in files if old in file.read_text()]
        file.write_text(edited(file.read_text(), old, new))
    port = Path("port").absolute()
    has_recovery = "#define H2O_RECOVERY" in Path("structures.h").read_text()
    sources = [file for file in files if file.suffix == ".c" and (has_recovery or file.name not in OF_THE_RECOVERY)]
    subprocess.run([compiler, *flags, "-o", port, *sources], check=True)
    return port
