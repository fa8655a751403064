"""The harness for C checks the arguments that the protocol leaves out."""

import subprocess
from contextlib import closing
from functools import cache

import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from hammer2_oracle.conform.operation.case import NOTHING
from hammer2_oracle.conform.operation.checker import SAID
from hammer2_oracle.conform.operation.generation import fault_free_cases
from hammer2_oracle.conform.port.examination import Examination, Failed
from hammer2_oracle.conform.port.messages import Done
from hammer2_spec.semantics import SEED
from tests.support.toolchain_kit import needs

pytestmark = pytest.mark.slow

SIGNATURES = {
    "snapshot": "int %s(hammer2_trans_t *trans, hammer2_cluster_t *cluster, hammer2_ioc_pfs_t *request)",
    "load_async": "void %s(hammer2_cluster_t *cluster, void (*callback)(hammer2_iocb_t *), void *ptr)",
    "rename": "void %s(hammer2_trans_t *t, hammer2_blockref_t *key, hammer2_cluster_t *p, hammer2_cluster_t *c, int f)",
    "modify_ip": "hammer2_inode_data_t *%s(hammer2_trans_t *t, hammer2_inode_t *ip, hammer2_cluster_t *c, int f)",
    "bref": "void %s(hammer2_cluster_t *cluster, hammer2_blockref_t *result)",
    "unlock": "void %s(hammer2_cluster_t *cluster)",
}
CREATE = "hammer2_inode_create({}, 0, &(struct vattr){{0}}, {}, {}, strlen(request->name), &cluster, 0, &(int){{0}})"
WITH_A_TRANSACTION = [
    "hammer2_chain_create(@, &cluster->focus, &cluster->focus, 0, 0, 0, 0, 0, 0)",
    "hammer2_chain_rename(@, 0, &cluster->focus, 0, 0)",
    "hammer2_chain_delete(@, 0, 0, 0)",
    "hammer2_chain_modify(@, 0, 0)",
    "hammer2_chain_resize(@, 0, 0, 0, 0, 0)",
    "hammer2_chain_setflush(@, 0)",
    "hammer2_flush(@, 0)",
    CREATE.format("@", "proc0.p_ucred", "request->name"),
]
WITH_A_NAME = [
    'kprintf("%s: snapshot %s\\n", __func__, @)',
    "hammer2_dirhash(@, strlen(request->name))",
    CREATE.format("trans", "proc0.p_ucred", "@"),
]
READ_ONLY = {
    "snapshot": [
        *("trans->pmp", "request->name[0]", "cluster->pmp->pfs_nmasters", "cluster->pmp->pfs_types[7]"),
        *("cluster->focus->hmp->spmp", "cluster->focus->hmp->spmp->iroot", "cluster->focus->hmp->spmp->iroot->flags"),
    ],
    "modify_ip": ["ip->vp"],
    "rename": ["key->key", "key->flags"],
    "load_async": ["*(char *)ptr"],
}
IOCB = "cluster->iocb.cluster = cluster; "
COPIED_NAME = "strcpy((char[256]){0}, request->name)"
PROBES = [
    # The operation, its body, and the right and the wrong text for the @ in it.
    *(("snapshot", call, "trans", x) for call in WITH_A_TRANSACTION for x in ("0", "&(hammer2_trans_t){trans->pmp}")),
    *(("snapshot", call, COPIED_NAME, x) for call in WITH_A_NAME for x in ("(char *)0", "request->name + 1")),
    *((op, f"*(char *)&{member} ^= @", "0", "1") for op, members in READ_ONLY.items() for member in members),
    ("snapshot", CREATE.format("trans", "@", "request->name"), "proc0.p_ucred", "0"),
    ("snapshot", "void *pmp = trans->pmp; trans->pmp = @; hammer2_flush(trans, 0); trans->pmp = pmp", "pmp", "0"),
    ("snapshot", "kfree(@, M_TEST)", "kmalloc(1, M_TEST, M_WAITOK)", "request"),
    ("snapshot", "void *own = kmalloc(1, M_TEST, M_WAITOK); kfree(own, M_TEST); kfree(@, M_TEST)", "0", "own"),
    ("snapshot", "hammer2_media_data_t *old = cluster->focus->data; cluster->focus->data = @", "old", "old + 1"),
    ("modify_ip", "vsetisdirty(@)", "ip->vp", "(void *)ip"),
    *(
        ("load_async", f"{IOCB}hammer2_iocb_t copy = cluster->iocb; {call}", "&cluster->iocb", "&copy")
        for call in ("callback(@)", "hammer2_io_getblk(0, 0, 0, @)")
    ),
    *(
        ("load_async", f"{IOCB}callback(&cluster->iocb); *(char *)&cluster->iocb.{member} ^= @", "0", "1")
        for member in ("callback", "dio", "ptr", "lbase", "flags", "error")
    ),
]


@cache
def question(op):
    return next(case.question for case in fault_free_cases(SEED, 999, [op]) if case.question.args.get("bref", True))


@pytest.fixture(scope="module")
def reply_to(tmp_path_factory):
    """Build one port with all probes. Its argument selects the body that runs."""
    needs("a C compiler")
    directory = tmp_path_factory.mktemp("probes")
    assert CliRunner().invoke(main, ["harness", "c-operations", str(directory)]).exit_code == 0
    bodies = list(dict.fromkeys((op, body.replace("@", text)) for op, body, *texts in PROBES for text in texts))
    bodies += [("bref", ""), ("load_async", "")]
    lines = ['#include "sample_hammer2.h"', "static u_int chosen;"]
    for op, signature in SIGNATURES.items():
        lines.append(signature % f"hammer2_cluster_{op}" + " {")
        lines += [f"if (chosen == {n}) {{ {body}; }}" for n, (owner, body) in enumerate(bodies) if owner == op]
        lines.append("}" if signature.startswith("void") else "return 0; }")
    lines.append("#define H2O_OPERATIONS " + "|".join(f"H2O_{op.upper()}" for op in SIGNATURES))
    lines.append('#include "hammer2_operations.h"')
    lines.append('int main(int count, char **words) { chosen = atoi(words[1]); return h2o_serve("a", "1", "seed"); }')
    (directory / "port.c").write_text("\n".join(lines))
    subprocess.run(["cc", "-std=c99", "-o", "port", "port.c"], cwd=directory, check=True)  # noqa: S607 - from PATH

    def reply(op, body):
        with closing(Examination([str(directory / "port"), str(bodies.index((op, body)))], 60)) as port:
            return port.perform(question(op), lambda call, _: NOTHING.get(SAID[type(call)], {}))

    return reply


@pytest.mark.parametrize(("op", "body", "right", "wrong"), PROBES)
def test_only_the_right_argument_is_accepted(reply_to, op, body, right, wrong):
    assert isinstance(reply_to(op, body.replace("@", right)), Done)
    assert isinstance(reply_to(op, body.replace("@", wrong)), Failed)


def test_a_result_that_the_port_does_not_set_is_not_zero(reply_to):
    assert all(reply_to("bref", "").result.values())
    iocb = reply_to("load_async", "").result
    assert all([iocb["lbase"], iocb["flags"], iocb["error"], not iocb["dio_null"]])
