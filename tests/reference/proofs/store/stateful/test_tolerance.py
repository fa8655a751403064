"""Random programs stay within the damage that the store tolerates, and that damage excuses no failure."""

from collections import Counter
from contextlib import closing

import pytest

from hammer2_proofs.common.promises import Violation
from hammer2_proofs.engines.mutation.injection import Edit
from hammer2_proofs.engines.mutation.injection import injected as edited
from hammer2_proofs.store.stateful.injected_bugs import injected
from hammer2_proofs.store.stateful.model import LINEARIZABLE
from hammer2_proofs.store.stateful.programs import Program, drawn, exhaustive
from hammer2_proofs.store.stateful.scenarios import Setup
from hammer2_proofs.store.stateful.system import System

PUT = ("change", ("put", "aa"))
SETTLE = ("idle", (0.1,))
ROT = ("rot", ("aa", 0b001))
GET = ("look", (0, "get", "", "aa"))
NETWORK = Setup(layout="network")

TOO_MUCH = {
    "rot on two nodes": (Setup(), [("rot", ("aa", 0b011))]),
    "rot on one node after the other": (Setup(), [ROT, ("rot_table", ("aa", 0b010))]),
    "rot among two masters": (Setup(masters=2, slaves=1), [ROT]),
    "rot on unequal disks": (Setup(disks="unequal"), [ROT]),
    "rot on a soft master": (Setup(slaves=1, disks="laptop"), [("rot", ("aa", 0b1000))]),
    "rot after a restore": (Setup(), [PUT, SETTLE, ("restore", (1,)), ROT]),
    "rot beside an absent node": (Setup(), [("fail", (1, "gone")), ROT]),
    "rot beside a failing disk": (Setup(), [("fail", (1, "read", 5)), ROT]),
    "rot beside a cut link": (NETWORK, [("link", (0, 0b010, "replies")), ROT]),
    "rot beside an aimed fault": (Setup(), [("aim", (1, "copy", "block", "errors")), ROT]),
    "another node goes": (Setup(), [ROT, ("only_without", (1,))]),
    "another disk fails": (Setup(), [ROT, ("fail", (4, "read"))]),
    "another node is replaced": (Setup(), [ROT, ("replace", (1,))]),
    "another node is restored": (Setup(), [PUT, SETTLE, ROT, ("restore", (1,))]),
    "a damaged backup is restored": (Setup(), [ROT, ("back_up", (0,)), ("recover", ()), ("restore", (0,))]),
    "another link is cut": (NETWORK, [ROT, ("link", (0, 0b011, "requests"))]),
    "two nodes swap addresses": (NETWORK, [ROT, ("swap", (0, 1))]),
    "a client is paused": (NETWORK, [ROT, ("pause", (0, False, 15))]),
    "the quorum is lost": (Setup(), [ROT, ("outage", (0, "put", "bb", 8, 0, "write", 0, 3, 200))]),
    "a user of the engine stalls another node": (Setup(), [ROT, ("drop", (1, True, 5))]),
}


def after(setup, steps):
    system = System(*setup)
    for rule, arguments in steps:
        getattr(system, rule)(*arguments)
    return closing(system)


def test_generated_programs_ask_for_tolerated_damage():
    programs = [*map(drawn, range(20)), *exhaustive(1)]
    assert {Setup(*program.setup).damage for program in programs} == {"tolerated"}


def test_an_unknown_kind_of_damage_is_refused():
    with pytest.raises(ValueError, match="some"):
        System(damage="some")


@pytest.mark.long
@pytest.mark.parametrize("name", TOO_MUCH)
def test_only_a_written_program_can_exceed_the_tolerance(name):
    setup, steps = TOO_MUCH[name]
    with after(setup, steps) as system:
        assert system.history.is_beyond_tolerance
    with after(setup._replace(damage="tolerated"), [*steps, GET]) as system:
        assert not system.history.is_beyond_tolerance
        assert system.world.events.counts["strict reads"] == system.world.events.counts["reads"]


@pytest.mark.slow
@pytest.mark.parametrize(
    "fault",
    [("fail", (0, "gone")), ("fail", (3, "write")), ("replace", (0,)), ("cut_power", (5,)), ("link", (0, 1, "lossy"))],
)
def test_the_damaged_node_may_have_further_faults(fault):
    with after(NETWORK, [ROT, fault, PUT]) as system:
        assert (system.history.damaged, system.history.is_beyond_tolerance) == ({0}, False)
        system.finish()


@pytest.mark.slow
def test_rot_ends_the_other_faults_and_they_can_return_after_the_repair():
    with after(Setup(damage="tolerated"), [("fail", (1, "gone")), ROT]) as system:
        assert (system.site.gone, bool(system.world.disk(0).version.damaged)) == (set(), True)
        system.recover()
        system.fail(1, "gone")
        assert system.site.gone == {1}


@pytest.mark.slow
@pytest.mark.parametrize("damage", ["tolerated", "any"])
def test_a_hang_that_rot_has_ended_excuses_nothing(damage):
    with after(Setup(damage=damage), [("slow_disk", (1, 1000, True))]) as system:
        assert system.history.faulty_nodes(0, system.world.now) == {1}
        system.rot("aa", 0b001)
        assert system.history.faulty_nodes(0, system.world.now) == set()


@pytest.mark.slow
@pytest.mark.parametrize("damage", ["tolerated", "any"])
def test_damage_on_a_node_ahead_excuses_no_loss_of_the_acknowledged_file(damage):
    hangs = [("aim", (node, "commit", "block", "hang")) for node in (1, 2)]
    steps = PUT, SETTLE, *hangs, ("start", (0, "put", "aa", 700, 0.3)), ROT, ("idle", (20,)), ("read", ())
    program = Program(Setup(damage=damage), steps)
    assert program.failure() is None
    with injected("recovery takes a damaged version for whole"):
        assert isinstance(program.failure(), Violation)


@pytest.mark.slow
def test_a_read_must_find_the_good_copy_beside_a_damaged_one():
    program = Program(Setup(), (ROT, GET))
    assert program.failure() is None
    with injected("a read ignores the one good copy"):
        assert LINEARIZABLE.text in str(program.failure())


@pytest.mark.slow
def test_beyond_the_tolerance_a_file_may_be_lost_but_never_wrong():
    program = Program(Setup(), (("rot", ("aa", 0b111)), GET))
    counts = Counter()
    assert program.outcome(counts=counts).error is None
    assert counts["reads"] > counts["strict reads"] == 0
    with edited(
        Edit("hammer2_cluster.storage.tree.check_codes:matches", "algorithm(methods) not in _ALGORITHMS", "True")
    ):
        assert LINEARIZABLE.text in str(program.failure())
