"""The model of the node lock, and its rules in the code that runs."""

import pytest

from hammer2_models.store import locking
from hammer2_proofs.engines.explorer.search import search
from hammer2_proofs.store.locking import model_without
from hammer2_proofs.store.stateful.programs import Program
from tests.support import naive_search


@pytest.mark.long
def test_the_compiled_search_agrees_with_plain_python():
    model = model_without(masters=1, slaves=1)
    compiled, plain = search(model), naive_search.explore(model)
    assert (compiled.states, compiled.transitions, compiled.broken) == (plain.states, plain.transitions, {})


@pytest.mark.slow
def test_nodes_and_clients_take_every_rule_from_the_specification(monkeypatch):
    rules = {
        name: function
        for name, function in vars(locking).items()
        if name.islower() and getattr(function, "__globals__", None) is vars(locking)
    }
    called = set()
    for name, rule in rules.items():
        monkeypatch.setattr(locking, name, lambda *values, name=name, rule=rule: called.add(name) or rule(*values))
    assert Program((3, 0, 0, "network"), (("change", ("put", "aa")),) * 2).failure() is None
    assert called == rules.keys()
    assert len(called) == 7
