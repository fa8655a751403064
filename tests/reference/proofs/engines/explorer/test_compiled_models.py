"""The explorer's compiled code agrees with plain Python on every invariant and witness."""

import random
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import cache
from pathlib import Path
from types import ModuleType
from typing import Any, NamedTuple

import llvmlite
import llvmlite.binding as llvm
import numpy as np
import pytest

from hammer2_models.replication.protocol.inductive import no_number_is_negative
from hammer2_models.replication.protocol.reading import has_new_write
from hammer2_models.replication.protocol.state import (
    SEQUENCES,
    Client,
    Phase,
    Setup,
    State,
    after_fault,
    fault_possible,
    majority,
    mixture,
    replies,
    without_replies,
)
from hammer2_models.transition_system import Action, Model, StepInvariant, name_in_words, replaced
from hammer2_proofs.engines.explorer import compiler, machine, progress
from hammer2_proofs.engines.explorer import search as searching
from hammer2_proofs.engines.explorer.generate import FIRST, SECOND, SEED, Kernels, mix, pack_text
from hammer2_proofs.engines.explorer.layout import FieldOverflow, Layout
from hammer2_proofs.engines.explorer.machine_code import emitting, expressions, language, statements
from hammer2_proofs.engines.explorer.report import traces
from hammer2_proofs.engines.explorer.search import search
from hammer2_proofs.engines.explorer.trace import trace_to
from hammer2_proofs.replication.protocol.models import MODELS, build
from tests.reference.proofs.replication.protocol.test_tree_resync import (
    end_pass_without_a_flush,
    lose_source_after_a_later_write,
)
from tests.support import naive_search
from tests.support.naive_search import Reference

MEMORY = 2**28
WALKS, WALK = 20, 30
SEEDS = {"tree": 3}
"""Seeds of the random walks, where seed 1 would miss a witness."""


def agreed(
    model: Model[Any, Any],
    *,
    depth: int | None = None,
    symmetry: bool = False,
    workers: int = 1,
    kernels: Kernels | None = None,
) -> Reference:
    """Check that the compiled and the reference search agree on all counts, and return the result."""
    found = search(
        model, symmetry=symmetry, workers=workers, depth=depth, kernels=kernels, keep_going=True, memory=MEMORY, few=0
    )
    expected = naive_search.explore(model, symmetry=symmetry, depth=depth)
    assert (found.states, found.transitions, found.depth) == (expected.states, expected.transitions, expected.depth)
    assert (found.hash, found.outside, found.actions) == (expected.hash, expected.outside, expected.actions)
    assert {name: len(trace.steps) for name, trace in traces(found).items()} == expected.broken
    assert {
        name: None if state is None else len(trace_to(found, state).steps) for name, state in found.reached.items()
    } == expected.reached
    return expected


# ---------------------------------------------------------------- the protocol's invariants


def tamper_with_a_node(m: Setup, s: State, i: int, k: int) -> State | None:
    """Change a node as no protocol action does."""
    if not fault_possible(m, s):
        return None
    node = s.nodes[i]
    if k == 0:
        node = node._replace(promised=0)
    if k == 1:
        node = node._replace(volatile_tid=0)
    if k == 2:
        node = node._replace(snapshot_tid=0)
    if k == 3:
        node = node._replace(snapshot_tid=SEQUENCES)
    if k == 4:
        node = node._replace(replies=1)
    if k == 5:
        node = node._replace(durable_content=mixture(m))
    s = after_fault(m, s)
    return s._replace(nodes=replaced(s.nodes, i, node))


def tamper_with_a_client(m: Setup, s: State, c: int) -> State | None:
    """Give a client a wrong epoch and a wrong recovered version."""
    if not fault_possible(m, s):
        return None
    s = after_fault(m, s)
    return s._replace(clients=replaced(s.clients, c, s.clients[c]._replace(epoch=1, prior_content=1)))


def forget(m: Setup, s: State) -> State | None:
    """Drop the known writes, and the soft masters' writes."""
    if not fault_possible(m, s) or s.known == 0:
        return None
    s = after_fault(m, s)
    return s._replace(known=0, soft=tuple(soft._replace(written=False) for soft in s.soft))


def acknowledge_forgetfully(m: Setup, s: State, c: int) -> State | None:
    """Acknowledge a write without recording it as known, after one failure."""
    client = s.clients[c]
    if client.phase != Phase.WRITE or replies(m, s, c) < majority(m):
        return None
    s = without_replies(s, c)
    if s.faults != 1:
        s = s._replace(known=s.known | client.content)
    return s._replace(clients=replaced(s.clients, c, client._replace(phase=Phase.READY)))


def read_uncounted(m: Setup, s: State) -> State | None:
    """Read without recording the result as known."""
    if not any(has_new_write(m, s, i) for i in range(m.masters)):
        return None
    return s


def read_end_uncounted(m: Setup, s: State) -> State | None:
    """End a read without recording the result as known."""
    if not s.reading or sum(1 for node in s.nodes if node.read) < majority(m):
        return None
    s = s._replace(nodes=tuple(node._replace(read=False) for node in s.nodes))
    return s._replace(reading=False, read_tid=0, read_content=0, read_since=0)


def read_start_uncounted(_m: Setup, s: State) -> State | None:
    """Begin a read without recording the known writes."""
    if s.reading:
        return None
    return s._replace(reading=True, read_since=0)


def give_up_without_cause(_m: Setup, s: State, c: int) -> State | None:
    """End a session in the middle of a write."""
    if s.clients[c].phase != Phase.WRITE:
        return None
    return s._replace(clients=replaced(s.clients, c, Client()))


def with_action(model: Model[Any, Any], name: str, step: Callable[..., Any]) -> Model[Any, Any]:
    """Return the model with one action's function replaced."""
    actions = tuple(replace(action, step=step) if action.name == name else action for action in model.actions)
    assert actions != model.actions
    return replace(model, actions=actions)


TAMPERING: tuple[Action[Setup, State], ...] = (
    Action("TamperWithANode", tamper_with_a_node, ("nodes", "places"), fault=True),
    Action("TamperWithAClient", tamper_with_a_client, ("clients",), fault=True),
    Action("Forget", forget, (), fault=True),
)


def without(*names: str) -> frozenset[str]:
    return frozenset(f"without-{name}" for name in names)


def two_front_ends() -> Model[Any, Any]:
    """Build a model with many mechanisms disabled, and clients that see different nodes."""
    missing = without(
        "fixed_majority", "read_flushed", "flush_before_ack", "unique_tids", "stamp_last", "never_lower",
        "check_predecessor", "disable_on_disconnect", "resync_before_eligible",
    )  # fmt: skip
    switches = {"split-views", "reader", "strengthened"}
    bounds = {"masters": 2, "clients": 2, "losses": 0, "faults": 2}
    model = with_action(build("protocol", bounds, missing | switches), "ReadEnd", read_end_uncounted)
    model = with_action(model, "ReadStart", read_start_uncounted)
    model = with_action(model, "GiveUp", give_up_without_cause)
    return with_action(model, "Read", read_uncounted)


def tampered() -> Model[Any, Any]:
    """Build a model with actions that violate the invariants which no ablation violates."""
    switches = frozenset({"strengthened", "space", "late-finish", "partitions", "history", "rank"})
    model = build("protocol", {"faults": 5, "soft_masters": 1}, switches)
    model = with_action(model, "Acknowledge", acknowledge_forgetfully)
    return replace(model, sizes={**model.sizes, "places": 6}, actions=(*model.actions, *TAMPERING))


def tree() -> Model[Any, Any]:
    """Build a tree model in which a resync may end without a flush, and lose what it does not copy."""
    model = build("tree", {}, without("stamp_last", "flush_between_writes"))
    model = with_action(model, "LoseSource", lose_source_after_a_later_write)
    return with_action(model, "EndPass", end_pass_without_a_flush)


def calibration() -> Model[Any, Any]:
    return build("calibration", {"tids": 3}, frozenset({"bug"}))


EXPLORED = {function.__name__: function for function in (two_front_ends, tampered, tree, calibration)}


@cache
def prepared(name: str) -> tuple[Model[Any, Any], Kernels]:
    model = EXPLORED[name]()
    return model, Kernels(model)


def walked(model: Model[Any, Any], rng: random.Random) -> list[Any]:
    """Return the states of random walks."""
    states = []
    for _ in range(WALKS):
        state = model.initial[0]
        for _ in range(WALK):
            after = [searching.successors(model, action, state) for action in model.actions]
            state = rng.choice(rng.choice([choice for choice in after if choice]))
            states.append(state)
    return states


def disturbed(layout: Layout, state: Any, rng: random.Random) -> Any:  # a state of any model
    """Set a few fields of a state to random values within their ranges."""
    flat = layout.flatten(state)
    # Keep the leaf that is being copied: plain Python raises if it is a directory.
    fields = [field for key in layout.keys for field in key.fields if field.name != "copying"]
    for field in rng.sample(fields, rng.randint(0, 3)):
        flat[field.slot] = rng.randint(0, field.high)
    return layout.build(flat)


def before_a_forgetful_acknowledgement(model: Model[Any, Any]) -> Any:
    """Return a state that random walks seldom reach: a write is flushed on a majority after exactly one fault."""
    steps = {action.name: action.step for action in model.actions}
    state = model.initial[0]
    run = [("Disconnect", 2), ("Begin", 0), ("Deliver", 0, 0), ("Deliver", 0, 1), ("Flush", 0), ("Flush", 1)]
    for name, *indices in run:
        state = steps[name](model.setup, state, *indices)
    return state


@cache
def compare_random_states(name: str) -> tuple[frozenset[str], frozenset[str]]:
    """Compare both searches on random states, and return the violated invariants and the reached witnesses."""
    model, kernels = prepared(name)
    rng = random.Random(SEEDS.get(name, 1))
    broken: set[str] = set()
    reached: set[str] = set()
    states = [disturbed(kernels.layout, walk, rng) for walk in walked(model, rng)]
    if name == "tampered":
        states.append(before_a_forgetful_acknowledgement(model))
    for state in states:
        one = replace(model, initial=(state,))
        try:
            expected = agreed(one, depth=1, kernels=kernels)
        except FieldOverflow:
            with pytest.raises(FieldOverflow):
                search(one, depth=1, kernels=kernels, memory=MEMORY)
            with pytest.raises(FieldOverflow):
                naive_search.explore(one, depth=1)
            continue
        broken.update(expected.broken)
        reached.update(witness for witness, depth in expected.reached.items() if depth is not None)
    return frozenset(broken), frozenset(reached)


@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "depth", "workers", "symmetry"),
    [
        ("two_front_ends", 7, 2, True),
        ("two_front_ends", 5, 1, False),
        ("tampered", 3, 2, True),
        ("tampered", 2, 1, False),
        ("tree", 4, 1, False),
        ("calibration", 7, 1, True),
    ],
)
def test_violations_and_witnesses_have_the_same_depth_as_in_plain_python(
    name: str, depth: int, workers: int, symmetry: bool
) -> None:
    model, kernels = prepared(name)
    expected = agreed(model, depth=depth, workers=workers, symmetry=symmetry, kernels=kernels)
    assert expected.broken


@pytest.mark.long
@pytest.mark.parametrize("name", EXPLORED)
def test_random_states_evaluate_as_in_plain_python(name: str) -> None:
    broken, reached = compare_random_states(name)
    assert broken
    assert reached


def invariant_names(models: Sequence[Model[Any, Any]]) -> set[str]:
    return {name_in_words(one) for model in models for one in model.invariants} | {
        name_in_words(step.holds) for model in models for step in model.step_invariants
    }


@pytest.mark.long
def test_every_checked_invariant_is_violated_in_some_state() -> None:
    checked = invariant_names([prepared(name)[0] for name in EXPLORED])
    switches = {name: frozenset[str]() for name in MODELS} | {"protocol": frozenset({"reader", "strengthened"})}
    bounds = {name: dict[str, int]() for name in MODELS} | {"protocol": {"clients": 2, "losses": 0, "soft_masters": 1}}
    assert invariant_names([build(name, bounds[name], switches[name]) for name in MODELS]) <= checked
    # A state with a negative number cannot be packed, so the step to it is refused (tested below).
    never = {name_in_words(no_number_is_negative)}
    assert checked - never == set().union(*(compare_random_states(name)[0] for name in EXPLORED))


@pytest.mark.long
def test_each_witness_of_the_models_is_reached_somewhere() -> None:
    witnesses = {name_in_words(witness) for name in EXPLORED for witness in prepared(name)[0].witnesses}
    assert witnesses == frozenset().union(*(compare_random_states(name)[1] for name in EXPLORED))


# ---------------------------------------------------------------- a walk along a line


class Bounds(NamedTuple):
    last: int


class Place(NamedTuple):
    at: int = 0


def go_on(_m: Bounds, s: Place, i: int) -> Place | None:
    return s._replace(at=s.at + i + 1)


def go_back_too_far(_m: Bounds, s: Place) -> Place | None:
    return s._replace(at=s.at - 2)


def within_the_bounds(m: Bounds, s: Place) -> Place | None:
    if s.at > m.last:
        return None
    return s


def it_is_not_at_the_end(m: Bounds, s: Place) -> bool:
    return s.at < m.last


def it_is_nearer_than_nine(_m: Bounds, s: Place) -> bool:
    return s.at < 9


def it_has_gone_seven(_m: Bounds, s: Place) -> bool:
    return s.at >= 7


def it_has_gone_sixteen(_m: Bounds, s: Place) -> bool:
    return s.at >= 16


def it_has_gone_thirty(_m: Bounds, s: Place) -> bool:
    return s.at >= 30


def it_is_at_the_end(m: Bounds, s: Place) -> bool:
    return s.at == m.last


def no_step_leads_out(m: Bounds, _before: Place, after: Place) -> bool:
    return after.at <= m.last


def line(last: int, **changes: object) -> Model[Bounds, Place]:
    """Build a model that takes steps of one to three along a bounded line."""
    forward: Action[Bounds, Place] = Action("GoOn", go_on, ("strides",), fair_over="strides")
    arguments: dict[str, object] = {
        "name": "line",
        "setup": Bounds(last),
        "initial": (Place(),),
        "sizes": {"strides": 3},
        "ranges": {"at": last},
        "actions": (forward,),
        "invariants": (it_is_nearer_than_nine, it_is_not_at_the_end),
        "witnesses": (it_has_gone_seven, it_has_gone_sixteen, it_has_gone_thirty, it_is_at_the_end),
        "normalize": within_the_bounds,
        "goal": it_is_at_the_end,
        **changes,
    }
    return Model(**arguments)  # type: ignore[arg-type]  # the arguments of a test


@pytest.mark.slow
@pytest.mark.parametrize("start", range(6))
def test_two_workers_report_the_shortest_trace(start: int) -> None:
    # States are partitioned by hash, so another start puts the nearest state on the other worker.
    ways = {"seven": 7, "sixteen": 16, "thirty": 30}
    found = agreed(line(40, initial=(Place(start),)), workers=2)
    assert {
        f"it has gone {name}": -(-(place - start) // 3) for name, place in ways.items()
    }.items() <= found.reached.items()


@pytest.mark.parametrize("workers", [1, 2])
def test_out_of_bounds_successors_are_counted_and_checked(workers: int) -> None:
    # The last three positions have one, two and three steps that pass the end.
    model = line(20, step_invariants=(StepInvariant(no_step_leads_out),))
    expected = agreed(model, workers=workers)
    assert (expected.states, expected.outside, expected.transitions) == (21, 6, 3 * 21 - 6)
    assert expected.broken["no step leads out"] == 7


@pytest.mark.slow
def test_negative_field_value_is_refused() -> None:
    back: Action[Bounds, Place] = Action("GoBack", go_back_too_far)
    with pytest.raises(FieldOverflow, match=r"GoBack: at = -2 is outside 0\.\.5"):
        search(line(5, actions=(back,), normalize=None), memory=MEMORY)
    model, _ = prepared("tampered")
    state = model.initial[0]
    negative = state._replace(nodes=replaced(state.nodes, 0, state.nodes[0]._replace(promised=-1)))
    assert no_number_is_negative(model.setup, state)
    assert not no_number_is_negative(model.setup, negative)


# ---------------------------------------------------------------- full buffers, equal tags, cached code


@pytest.mark.slow
@pytest.mark.parametrize("workers", [1, 2])
def test_search_resumes_after_a_full_buffer(workers: int, monkeypatch: pytest.MonkeyPatch) -> None:
    model, kernels = prepared("two_front_ends")
    monkeypatch.setattr(searching, "BUFFER", kernels.instances)
    agreed(model, depth=4, workers=workers, kernels=kernels)


@pytest.mark.parametrize("edges_per_state", [0, progress.EDGES_PER_STATE])
def test_no_edge_is_lost_when_the_edge_array_grows(edges_per_state: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(progress, "EDGES_PER_STATE", edges_per_state)
    last = 60
    found = search(line(last), keep_going=True, memory=MEMORY)
    starts, targets, labels, goals = progress.edges(found)
    at = [found.layout.unpack(found.words(state)).at for state in range(found.states)]
    edges = {
        (at[state], at[targets[edge]], int(labels[edge]))
        for state in range(found.states)
        for edge in range(starts[state], starts[state + 1])
    }
    assert edges == {(here, here + i + 1, i) for here in range(last) for i in range(3) if here + i + 1 <= last}
    assert starts[found.states] == len(edges)
    assert [place for place, goal in zip(at, goals, strict=True) if goal] == [last]


TO_PYTHON = """


@entry
def packed(s: words, out: words) -> int:
    return int(pack(s, 0, out, 0))
"""


@pytest.mark.slow
@pytest.mark.parametrize("others", ["at their least", "at their most"])
def test_machine_code_packs_like_python_and_detects_out_of_range_fields(others: str) -> None:
    layout = prepared("two_front_ends")[1].layout
    packed = machine.Machine(pack_text(layout, ()) + TO_PYTHON, keep=False).packed
    fields = [field for key in layout.keys for field in key.fields]
    for field in fields:
        for value in (-(2**15), -1, 0, field.high, field.high + 1, 2**15 - 1):
            s = np.zeros(layout.slots + 3, dtype=np.int16)
            s[: layout.slots] = [other.high if others == "at their most" else 0 for other in fields]
            s[field.slot] = value
            out = np.zeros(layout.words, dtype=np.uint64)
            inside = 0 <= value <= field.high
            assert packed(s, out) == inside, layout.path(field.slot)
            if inside:
                assert tuple(out) == layout.pack(layout.build(s.tolist()))


class Pair(NamedTuple):
    low: int = 0
    high: int = 0


class Word(NamedTuple):
    """A state of exactly one word, in which every word is valid."""

    pairs: tuple[Pair, ...]


class Target(NamedTuple):
    lows: tuple[int, ...]
    highs: tuple[int, ...]


def it_is_there(m: Target, s: Word) -> bool:
    return all(pair.low == m.lows[i] and pair.high == m.highs[i] for i, pair in enumerate(s.pairs))


def jump(m: Target, s: Word) -> Word | None:
    if it_is_there(m, s):
        return None
    return s._replace(pairs=tuple(pair._replace(low=m.lows[i], high=m.highs[i]) for i, pair in enumerate(s.pairs)))


def word_of(h: int) -> int:
    """Invert ``mix`` for a state of one word."""
    h ^= (h >> 29) ^ (h >> 58)
    h = h * pow(SECOND, -1, 2**64) % 2**64
    h ^= h >> 32
    return h * pow(FIRST, -1, 2**64) % 2**64 ^ SEED


def state_of(word: int) -> Word:
    return Word(tuple(Pair(word >> shift & 0xFF, word >> shift + 8 & 0xFF) for shift in (0, 16, 32, 48)))


@pytest.mark.parametrize("h", [0x0123_4567_89AB_CDEF, 0xFEDC_BA98_7654_3210])
def test_states_with_equal_tag_and_table_position_are_distinguished(h: int) -> None:
    words = [word_of(h), word_of(h ^ 2**31)]
    assert [mix((word,)) for word in words] == [h, h ^ 2**31]
    first, second = map(state_of, words)
    model: Model[Target, Word] = Model(
        name="word",
        setup=Target(tuple(pair.low for pair in second.pairs), tuple(pair.high for pair in second.pairs)),
        initial=(first,),
        sizes={"pairs": 4},
        ranges={"pairs.low": 0xFF, "pairs.high": 0xFF},
        actions=(Action("Jump", jump),),
        goal=it_is_there,
    )
    found = search(model, memory=MEMORY)
    assert [found.words(state) for state in range(found.states)] == [(word,) for word in words]
    assert progress.check(found) == []


TEXT = """
@entry
def one() -> int:
    return 1
"""


@pytest.fixture
def compiled(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[list[str]]:
    """Record the sources that are compiled instead of loaded from the cache."""
    texts: list[str] = []
    make = machine.compile_object

    def made(text: str, level: int) -> bytes:
        texts.append(text)
        return make(text, level)

    monkeypatch.setenv("HAMMER2_CACHE", str(tmp_path / "cache"))
    monkeypatch.setattr(machine, "compile_object", made)
    machine._stamp.cache_clear()  # noqa: SLF001 - simulates a new process
    yield texts
    monkeypatch.undo()
    machine._stamp.cache_clear()  # noqa: SLF001 - simulates a new process


def recompiles(compiled: list[str]) -> bool:
    """Return whether a new start recompiles cached code."""
    before = len(compiled)
    machine._stamp.cache_clear()  # noqa: SLF001 - simulates a new process
    machine.cached_object(TEXT)
    return len(compiled) > before


@pytest.mark.slow
@pytest.mark.parametrize("module", [language, emitting, expressions, statements, compiler, machine])
def test_compiler_change_invalidates_the_cache(
    module: ModuleType, compiled: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert recompiles(compiled)
    assert not recompiles(compiled)
    changed = tmp_path / "changed.py"
    changed.write_text(Path(str(module.__file__)).read_text(encoding="utf-8") + "\n", encoding="utf-8")
    monkeypatch.setattr(module, "__file__", str(changed))
    assert recompiles(compiled)
    assert not recompiles(compiled)


def test_processor_or_llvm_change_invalidates_the_cache(compiled: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    assert recompiles(compiled)
    monkeypatch.setattr(llvm, "get_host_cpu_name", lambda: "another")
    assert recompiles(compiled)
    monkeypatch.setattr(llvmlite, "__version__", "another")
    assert recompiles(compiled)
    assert not recompiles(compiled)
