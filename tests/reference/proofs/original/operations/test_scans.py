"""A scan serves every key that an error-free majority has, whichever other elements are damaged."""

from itertools import product

import pytest

from hammer2_proofs.original.operations.chain_model import NodeSpec
from hammer2_proofs.original.operations.client import Client
from hammer2_proofs.original.operations.lateness.late_run import LateRun, Pace, Slow
from hammer2_proofs.original.operations.search import Script, World
from hammer2_spec.cluster_rules import chains_of
from hammer2_spec.semantics import ACROSS_CALLS, REPAIRED, all_but
from hammer2_spec.vocabulary import KEY_MAX, Error, Lookup

SLOW = [Slow(()), *(Slow((node,), pace) for node in range(3) for pace in Pace)]


class OneEpisode:
    """The same nodes are slow throughout, and the chain layer has no further fault."""

    def __init__(self, slow):
        self.slow_nodes = lambda _run: slow
        self.answer = lambda _run, _node, _question, answers: answers[0]
        self.lost_node = self.cancels = self.ends_episode = lambda *_: None


def served_keys(slow, keys, damaged, indirect):
    """Scan with a second reference, which must follow the members. ``slow`` is None for the sequential runner."""
    world = World((NodeSpec(keys=keys, indirect=indirect),) * 3, 3)
    if slow is None:
        client = Client(world.specs, 3, REPAIRED, Script())
    else:
        client = LateRun(world, REPAIRED, OneEpisode(slow))
    for node in client.model.nodes:
        for element in node.elements():
            if (node.number, element.bref.key) in damaged:
                element.error = Error.CHECK
                client.model.unwritten.add(element)
    parent = client.open(client.top())
    found, key_next = client.lookup(parent, 0, keys[-1], Lookup.ALWAYS)
    client.ref(found)
    served = []
    while found is not None:
        if not found.error:
            served.append(chains_of(found)[0].bref.key)
        found, key_next = client.next(parent, found, keys[-1], key_next, Lookup.ALWAYS)
    assert not parent.error
    if slow is not None:
        client.end_episode()
    return served


@pytest.mark.parametrize("slow", [None, *SLOW], ids=str)
@pytest.mark.parametrize(
    ("keys", "indirect"),
    [
        pytest.param((1, 2), False, marks=pytest.mark.slow),
        pytest.param((1, 2, 4), True, marks=pytest.mark.long),
    ],
)
def test_every_set_of_damaged_elements(slow, keys, indirect):
    copies = list(product(range(3), keys))
    for choice in product([False, True], repeat=len(copies)):
        damaged = {copy for copy, is_damaged in zip(copies, choice, strict=True) if is_damaged}
        expected = [key for key in keys if sum((node, key) in damaged for node in range(3)) <= 1]
        assert served_keys(slow, keys, damaged, indirect) == expected, damaged


def test_a_member_does_not_start_again_after_the_last_of_all_keys():
    keys = (1, KEY_MAX)
    assert served_keys(Slow((2,)), keys, {(0, KEY_MAX)}, indirect=False) == [*keys]


def after_an_unreadable_directory(semantics):
    """Node 1 lacks key 60. Node 0 cannot read its directory until a search ascends."""
    whole = NodeSpec(keys=(1, 2, 60), indirect=True)
    client = Client((whole, NodeSpec(), whole), 3, semantics, Script([2]))
    return client, client.open(client.top())


@pytest.mark.parametrize(
    ("semantics", "keys", "error"), [(all_but(*ACROSS_CALLS), [1, 2], Error.INCOMPLETE), (REPAIRED, [1, 2, 60], 0)]
)
def test_a_member_that_missed_the_start_of_a_scan_joins_it_only_with_the_repairs_across_calls(semantics, keys, error):
    client, parent = after_an_unreadable_directory(semantics)
    assert (client.scan(parent), parent.error) == (keys, error)


def test_a_scan_by_lookups_counts_that_member_again_without_them():
    client, parent = after_an_unreadable_directory(all_but(*ACROSS_CALLS))
    assert (client.scan(parent, by_key=True), parent.error) == ([1, 2, 60], 0)
