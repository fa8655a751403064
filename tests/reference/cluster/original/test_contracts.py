"""The contracts of the operations detect a wrong vote or write, and are exempt only where they say so."""

import inspect
import random

import pytest
from icontract import ViolationError

import hammer2_cluster
from hammer2_cluster import reference
from hammer2_cluster.core.contracts import ensure
from hammer2_cluster.core.outcomes import NullDereference
from hammer2_cluster.original import accessors, life_cycle, locking, lookups, membership, modifying, resolve, topology
from hammer2_cluster.original.contracts import Kind, Waiving
from hammer2_cluster.original.objects import Blockref, Chain, Cluster, Inode, Pfs
from hammer2_cluster.original.sequential import Sequential
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.operations.programs import PROGRAMS, WORLDS
from hammer2_proofs.original.operations.search import cases
from hammer2_spec.semantics import REPAIRED, SEED, Semantics
from hammer2_spec.vocabulary import BrefType, ChainFlag, Error, PfsType, Resolve


class Obedient:
    """A chain layer that checks nothing, so that only a contract can object."""

    def kmalloc(self):
        return Cluster(1)

    def ref(self, chain):
        chain.refs += 1

    def drop(self, chain):
        chain.refs -= 1

    async def lock(self, chain, _how):
        chain.locks += 1

    def unlock(self, chain):
        chain.locks -= 1

    async def modify(self, chain, _flags):
        chain.flags |= ChainFlag.MODIFIED

    async def resize(self, _ip, _parent, chain, _nradix, flags):
        await self.modify(chain, flags)

    async def create(self, parent, item, *_):
        item.chain = Chain(0, Blockref(), parent=parent.chain)
        return 0

    async def rename(self, _parent, chain, bref, _flags):
        chain.bref = bref

    async def delete(self, _parent, chain, _flags):
        chain.parent = None

    def setflush(self, chain):
        chain.flags |= ChainFlag.ONFLUSH


def runner(*missing):
    return Sequential(Obedient(), REPAIRED._replace(**dict.fromkeys(missing, False)))


def masters(*tids, under=None):
    """Return an unlocked cluster of masters at these tids. None is an absent one."""
    pfs = under.pmp if under else Pfs(0, [PfsType.MASTER] * len(tids) + [PfsType.NONE] * (8 - len(tids)), len(tids))
    cluster = Cluster(0, pfs, refs=1, nchains=len(tids))
    for slot, tid in enumerate(tids):
        if tid is not None:
            parent = under and under.array[slot].chain
            bref = Blockref(BrefType.DATA, mirror_tid=tid)
            cluster.array[slot].chain = Chain(slot, bref, bytes=1, parent=parent, data=bytearray([slot]))
    return cluster


def locked(on, cluster):
    assert on.run(locking.lock(on, cluster, Resolve.ALWAYS)) == 0
    return cluster


def call(on, operation, *arguments):
    result = operation(on, *arguments)
    return on.run(result) if inspect.iscoroutine(result) else result


def bug(module, name, old, new):
    return injected(Edit(f"{module.__name__}:{name}", old, new), with_contracts=True)


HALF_IS_A_QUORUM = resolve, "quorum", "pfs_nmasters // 2 + 1", "(pfs_nmasters + 1) // 2"
EVERY_MEMBER_IS_WRITTEN = membership, "writable", "not on.semantics.believed_writes", "True"


@pytest.mark.parametrize(
    ("edit", "tids", "contract"),
    [
        ((resolve, "quorum", "pfs_nmasters // 2 + 1", "1"), (5, None, None), "hard access has"),
        (HALF_IS_A_QUORUM, (5, 5, None, None), "hard access has"),
        ((resolve, "choose", "slot.tid == agreed.tid", "slot.tid >= agreed.tid"), (6, 5, 5), "the focus is at"),
        ((resolve, "quorum", "nvotes >= nquorum", "nvotes > nquorum"), (5, 5, 4), "a sound majority is served"),
        ((locking, "slot_for", "tid_of(on, chain)", "0"), (4, 5, 6), "hard access has"),
        ((locking, "resolve", "verdict.flags", "verdict.flags | ClusterFlag.WRSOFT"), (5, 5), "access follows"),
    ],
    ids=["one is a quorum", "half is a quorum", "ahead is believed", "too strict", "tids are ignored", "extra access"],
)
def test_a_wrong_vote_breaks_a_contract(edit, tids, contract):
    locking.resolve(runner(), masters(*tids))
    with bug(*edit), pytest.raises(ViolationError, match=f"^resolve failed to ensure: {contract}") as violation:
        locking.resolve(runner(), masters(*tids))
    assert f"slot 0: tid {tids[0]}" in str(violation.value)


def test_a_write_that_loses_its_quorum_unnoticed_breaks_a_contract():
    on = runner()
    cluster = locked(on, masters(5, 5, 4))
    cluster.array[1].chain.error = Error.IO
    cluster.focus.flags |= ChainFlag.MODIFIED
    with bug(modifying, "modify", "await recheck(on, cluster)", "pass"), pytest.raises(ViolationError, match="quorum"):
        call(on, modifying.modify, cluster, 0)


WRITES = {
    modifying.modify: lambda _parent, child: (child, 0),
    modifying.resize: lambda parent, child: (Inode(0, False), parent, child, 10, 0),
    modifying.modsync: lambda _parent, child: (child,),
    accessors.setmethod_check: lambda _parent, child: (child, 1),
    topology.create: lambda parent, _child: (None, parent, None, 7, 0, BrefType.DATA, 0, 0),
    topology.rename: lambda parent, child: (parent, child, 0, (7, 0)),
    topology.delete: lambda parent, child: (parent, child, 0),
}


@pytest.mark.parametrize("operation", WRITES, ids=lambda operation: operation.__name__)
def test_writing_to_a_stale_master_breaks_a_contract(operation):
    def write(on):
        parent = locked(on, masters(5, 5, 4))
        child = locked(on, masters(5, 5, 4, under=parent))
        if operation in (modifying.modsync, accessors.setmethod_check):
            for _, chain in child.members():
                chain.flags |= ChainFlag.MODIFIED
        call(on, operation, *WRITES[operation](parent, child))

    write(runner())
    write(runner("believed_writes"))
    with bug(*EVERY_MEMBER_IS_WRITTEN):
        with pytest.raises(ViolationError, match=r"only accepted members|marks every node that lacks"):
            write(runner())
        with pytest.raises(ViolationError, match="only accepted members"):
            write(runner("marked_nodes"))


def test_a_late_member_does_not_excuse_writing_to_a_master_outside_a_complete_quorum():
    def write(on):
        cluster = locked(on, masters(5, 5, 5, 4, 5))
        cluster.array[4].owes = 1
        call(on, modifying.modify, cluster, 0)

    write(runner())
    with bug(*EVERY_MEMBER_IS_WRITTEN), pytest.raises(ViolationError, match="only accepted members"):
        write(runner("marked_nodes"))


@pytest.mark.parametrize(
    ("module", "name", "statement"),
    [
        (life_cycle, "ref", "cluster.refs += 1"),
        (life_cycle, "drop", "cluster.refs -= 1"),
        (accessors, "setflush", "await on.tell(cluster, setflush_member)"),
        (lookups, "lookup_done", "await unlock(on, cparent)"),
    ],
)
def test_an_operation_that_does_nothing_breaks_its_contract(module, name, statement):
    on = runner()
    call(on, getattr(module, name), locked(on, masters(5)))
    with bug(module, name, statement, "pass"), pytest.raises(ViolationError, match=f"^{name} failed to ensure"):
        call(on, getattr(module, name), locked(on, masters(5)))


def test_a_missing_repair_switches_off_only_the_contracts_that_need_it():
    unnoticed = []
    with bug(*HALF_IS_A_QUORUM):
        for repair in Semantics._fields:
            with pytest.raises(ViolationError, match="unlock requires a locked cluster"):
                call(runner(repair), locking.unlock, masters(5))
            try:
                locking.resolve(runner(repair), masters(5, None))
            except ViolationError:
                continue
            unnoticed.append(repair)
    assert unnoticed == ["sound_votes"]


def test_the_original_is_held_to_the_postconditions_that_it_keeps():
    with bug(life_cycle, "ref", "cluster.refs += 1", "pass"), pytest.raises(ViolationError):
        call(Sequential(Obedient(), SEED), life_cycle.ref, masters(5))


def test_null_ends_as_in_c():
    with pytest.raises(NullDereference):
        call(runner(), modifying.modify, None, 0)


def test_a_runner_waives_only_the_named_kind_of_contract():
    on = Waiving(Obedient(), REPAIRED, [Kind.POSTCONDITION])
    with bug(*HALF_IS_A_QUORUM):
        cluster = locked(on, masters(5, None))
    with pytest.raises(ViolationError, match="lock requires an unlocked cluster"):
        locked(on, cluster)


def test_a_misspelled_repair_is_refused():
    with pytest.raises(ValueError, match="unknown needs: sound_vote"):
        ensure(bool, "anything", needs=["sound_vote"])(locking.lock)


@pytest.mark.long
def test_no_set_of_repairs_breaks_a_contract_that_it_leaves_on():
    rng = random.Random(20150330)
    for case in cases(PROGRAMS, WORLDS):
        share = rng.choice([0.05, 0.2, 0.5, 1])
        semantics = Semantics(*(rng.random() >= share for _ in Semantics._fields))
        faults = [0] * rng.randrange(12) + [1]
        _, _, violation = case.run(semantics, faults)
        assert violation is None or not isinstance(violation.__cause__, ViolationError), (case, semantics, faults)


def test_the_package_exports_the_reference_cluster():
    assert hammer2_cluster.ReferenceCluster is reference.ReferenceCluster
