"""Ports in C for the tests of the C prover."""

from pathlib import Path

from hammer2_models.upstream.vote.calls import Call, Chain, Slot
from hammer2_models.upstream.vote.constants import MASTER
from hammer2_proofs.c_prover.calling import Function
from hammer2_proofs.c_prover.program import Unsupported
from tests.support.paths import ROOT

HARNESSES = ROOT / "oracle" / "hammer2_oracle" / "harnesses"
EXAMPLE = (HARNESSES / "example_cluster.c").read_text()
HEADER = (HARNESSES / "example_hammer2.h").read_text()
SIGNATURE = "(hammer2_cluster_t *cluster, hammer2_key_t key, int flags)"

RESOLVE = """
#include <sys/param.h>
#include "hammer2.h"

static int
has_type(hammer2_cluster_t *c, int i, int type)
{
    return c->array[i].chain && c->pmp->pfs_types[i] == type;
}

static void
focus_on(hammer2_cluster_t *c, int i)
{
    c->focus = c->array[i].chain;
    c->error = c->focus->error;
}

void
hammer2_cluster_resolve(hammer2_cluster_t *c)
{
    hammer2_tid_t newest = 0;
    uint32_t grant = HAMMER2_CLUSTER_SSYNCED | HAMMER2_CLUSTER_MSYNCED;
    int votes = 0, kind = 0, i;

    c->error = 0;
    KKASSERT(c->pmp || !c->nchains);
    for (i = 0; i < c->nchains; i++)
        if (has_type(c, i, HAMMER2_PFSTYPE_MASTER) && c->array[i].chain->bref.mirror_tid > newest)
            newest = c->array[i].chain->bref.mirror_tid;
    for (i = 0; i < c->nchains; i++) {
        if (has_type(c, i, HAMMER2_PFSTYPE_SUPROOT)) {
            grant |= HAMMER2_CLUSTER_RDHARD | HAMMER2_CLUSTER_WRHARD;
            focus_on(c, i);
        } else if (has_type(c, i, HAMMER2_PFSTYPE_MASTER)) {
            if (c->array[i].chain->bref.mirror_tid == newest)
                votes++;
            else
                grant &= ~HAMMER2_CLUSTER_MSYNCED;
        }
    }
    for (i = 0; i < c->nchains; i++) {
        hammer2_chain_t *chain = c->array[i].chain;
        int type = chain ? c->pmp->pfs_types[i] : 0;
        bool good = chain && 2 * votes > c->pmp->pfs_nmasters && !chain->error && chain->bref.mirror_tid == newest;

        if (type == HAMMER2_PFSTYPE_SOFT_MASTER || type == HAMMER2_PFSTYPE_SOFT_SLAVE) {
            KKASSERT(kind != type);
            grant |= type == HAMMER2_PFSTYPE_SOFT_SLAVE ? HAMMER2_CLUSTER_RDSOFT :
                HAMMER2_CLUSTER_RDSOFT | HAMMER2_CLUSTER_WRSOFT;
            if (kind == HAMMER2_PFSTYPE_SOFT_MASTER)
                continue;
        } else if (type == HAMMER2_PFSTYPE_MASTER && good) {
            grant |= HAMMER2_CLUSTER_RDHARD | HAMMER2_CLUSTER_WRHARD;
            if (c->focus && kind != HAMMER2_PFSTYPE_SLAVE)
                continue;
        } else if (type == HAMMER2_PFSTYPE_SLAVE && good) {
            grant |= HAMMER2_CLUSTER_RDHARD;
            if (c->focus)
                continue;
        } else {
            if (type == HAMMER2_PFSTYPE_SLAVE)
                grant &= ~HAMMER2_CLUSTER_SSYNCED;
            continue;
        }
        kind = type;
        focus_on(c, i);
    }
    atomic_clear_int(&c->flags, HAMMER2_CLUSTER_ZFLAGS);
    atomic_set_int(&c->flags, grant);
}
"""
CALL = Call((Slot(MASTER, chain=Chain(1, tid=1)),), 1)


def edited(text: str, *changes: str) -> str:
    """Apply pairs of old and new text."""
    for old, new in zip(changes[::2], changes[1::2], strict=True):
        assert old in text, old
        text = text.replace(old, new)
    return text


def write_port(directory: Path, text: str = EXAMPLE, header: str = HEADER) -> Path:
    (directory / "example_hammer2.h").write_text(header)
    (directory / "port.c").write_text(text)
    return directory / "port.c"


def as_check(body: str, name: str = "hammer2_cluster_check") -> str:
    """Wrap statements in a function with the signature of check, on one line."""
    return f"int {name}{SIGNATURE} {{ cluster->error = 0; cluster->focus = NULL; {' '.join(body.split())} }}\n"


def function(top, body, assumed=(), **options):
    Path("port.c").write_text(f"{top}\n" + as_check("BODY").replace("BODY", body))
    return Function(Path("port.c"), "check", assumed=[*assumed, "prelude"], **options)


def outcome(top, body, **options):
    """Return the code for one call, or the undefined behaviour, or the reason for a refusal or of a guess."""
    try:
        port = function(top, body, **options)
        outputs, execution = port.run(CALL)
    except Unsupported as error:
        return str(error)
    if port.guesses.all:
        return port.guesses.all[0].reason
    return execution.hazards[0].behaviour if execution.hazards else outputs.code
