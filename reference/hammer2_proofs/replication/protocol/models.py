"""The models that `explore` accepts, with their bounds and switches.

``build`` validates the user's options, and turns them into a transition system for the explorer. A *bound* is a number
that limits the search, such as that of masters or faults. A *switch* changes the scenario or the protocol. A
*mechanism* is a part of the repaired protocol that is on unless a switch ``without-NAME`` disables it, which shows the
failure that it prevents.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from hammer2_models.replication.protocol.findings import ORIGINAL_MECHANISMS
from hammer2_models.replication.protocol.model import ALTERNATIVE_DESCRIPTIONS, DESCRIPTIONS, protocol
from hammer2_models.replication.protocol.state import ALTERNATIVES, MECHANISMS, UNLIMITED, Setup
from hammer2_models.replication.protocol.tree import MECHANISMS as TREE_MECHANISMS
from hammer2_models.replication.protocol.tree import TreeSetup
from hammer2_models.replication.protocol.tree_model import DESCRIPTIONS as TREE_DESCRIPTIONS
from hammer2_models.replication.protocol.tree_model import FIRST_LEAF, PARENTS, tree_model
from hammer2_models.transition_system import Model
from hammer2_proofs.engines.explorer import calibration
from hammer2_proofs.support.words import counted
from hammer2_spec.switches import chosen

WITHOUT = "without-"
"""The prefix of a switch that disables a mechanism."""


@dataclass(frozen=True)
class Bound:
    """A bound: its default, its range, its meaning, and whether its highest value means unbounded."""

    default: int
    low: int
    high: int
    meaning: str
    open_ended: bool = False

    @property
    def values(self) -> str:
        """The values it may take."""
        top = f"{self.high} (no bound)" if self.open_ended else str(self.high)
        return f"{self.low} to {top}, default {'no bound' if self.unbounded(self.default) else self.default}"

    def unbounded(self, value: int) -> bool:
        """Return whether this value means unbounded."""
        return self.open_ended and value == self.high


@dataclass(frozen=True)
class Entry:
    """A model: its description, its bounds, its switches (off by default) and its builder."""

    about: str
    bounds: Mapping[str, Bound]
    switches: Mapping[str, str]
    build: Callable[[Mapping[str, int], frozenset[str]], Model[Any, Any]]


def _calibration(bounds: Mapping[str, int], switches: frozenset[str]) -> Model[Any, Any]:
    return calibration.model(bounds["masters"], bounds["slaves"], bounds["tids"], bug="bug" in switches)


PROTOCOL_SWITCHES = {
    "endless": "clients write forever; their versions have no content of their own",
    "reader": "a hard read collects its answers one by one",
    "rank": "identify states whose tids have the same order",
    "cold": "start without an open session",
    "partitions": "links between clients and nodes are cut, and heal",
    "free-epochs": "a client may choose any epoch higher than those it sees",
    "late-finish": "a pass may end after its session",
    "space": "nodes run out of space",
    "stay-away": "disconnected nodes may stay away; then the others are to be synchronized, if they are a majority",
    "history": "remember that there was no quorum",
    "operations": "the goal of progress is that operations complete",
    "strengthened": "also check the lemmas that make the invariants inductive (`prove protocol`)",
    "split-views": "of two clients, one does not reach the last master, the other not the first: a partition",
    "faithful-clients": "no session ends without need",
    "steady-nodes": "no node goes away, or crashes",
    **{name.replace("_", "-"): f"instead: {what}" for name, what in ALTERNATIVE_DESCRIPTIONS.items()},
    **{f"without-{name}": f"disable: {why}" for name, why in DESCRIPTIONS.items()},
}


def _protocol(bounds: Mapping[str, int], switches: frozenset[str]) -> Model[Any, Any]:
    masters = bounds["masters"]
    slaves = bounds["slaves"]
    clients = bounds["clients"]
    if masters + slaves > PROTOCOL_NODES:
        raise ValueError(
            f"{counted(masters, 'master')} and {counted(slaves, 'slave')}: expected at most {PROTOCOL_NODES} nodes"
        )
    # A client's view is a bit mask of the nodes that it can reach.
    everything = (1 << masters + slaves) - 1
    views = (everything,) * clients
    if "split-views" in switches:
        if clients < 2 or masters < 2:
            raise ValueError("split-views needs two clients and two masters")
        views = (everything & ~(1 << masters - 1), everything & ~1)
    setup = Setup(
        masters=masters,
        views=views,
        writes=bounds["writes"],
        elections=bounds["elections"],
        faults=bounds["faults"],
        fault_epochs=bounds["fault_epochs"],
        losses=bounds["losses"],
        endless="endless" in switches,
        reader="reader" in switches,
        # Clients that write forever would exhaust an epoch's tids.
        rank_tids=bool({"rank", "free-epochs", "endless"} & switches) or bounds["elections"] >= UNLIMITED,
        **{name: name.replace("_", "-") in switches for name in (*SCENARIOS, *ALTERNATIVES)},
        **{name: f"without-{name}" not in switches for name in MECHANISMS},
    )
    return protocol(
        setup,
        slaves,
        warm="cold" not in switches,
        soft_masters=bounds["soft_masters"],
        operations="operations" in switches,
        strengthened="strengthened" in switches,
    )


def _tree(bounds: Mapping[str, int], switches: frozenset[str]) -> Model[Any, Any]:
    mechanisms = {name: f"without-{name}" not in switches for name in TREE_MECHANISMS}
    return tree_model(TreeSetup(PARENTS, len(PARENTS), FIRST_LEAF, bounds["tids"], **mechanisms))


PROTOCOL_NODES = 5
SCENARIOS = (
    "partitions",
    "free_epochs",
    "late_finish",
    "space",
    "stay_away",
    "history",
    "faithful_clients",
    "steady_nodes",
)

MODELS: dict[str, Entry] = {
    "protocol": Entry(
        "the repaired cluster protocol",
        {
            "masters": Bound(3, 1, 5, "masters"),
            "slaves": Bound(0, 0, 4, "slaves"),
            "clients": Bound(1, 1, 2, "front ends"),
            "writes": Bound(2, 1, 6, "writes"),
            "elections": Bound(2, 0, UNLIMITED, "elections", open_ended=True),
            "faults": Bound(1, 0, UNLIMITED, "faults", open_ended=True),
            "losses": Bound(1, 0, 2, "times that a master's media is lost"),
            "soft_masters": Bound(0, 0, 1, "soft masters"),
            "fault_epochs": Bound(UNLIMITED, 1, UNLIMITED, "epochs that faults may cause", open_ended=True),
        },
        PROTOCOL_SWITCHES,
        _protocol,
    ),
    "tree": Entry(
        "resynchronization below the root: subtrees are certified by their tids",
        {"tids": Bound(2, 1, 4, "transaction ids")},
        {f"without-{name}": f"disable: {why}" for name, why in TREE_DESCRIPTIONS.items()},
        _tree,
    ),
    "calibration": Entry(
        "a small quorum cluster whose counts other model checkers agree on",
        {
            "masters": Bound(3, 1, 5, "masters"),
            "slaves": Bound(1, 0, 4, "slaves"),
            "tids": Bound(5, 1, 15, "the highest transaction id"),
        },
        {"bug": "commit without a majority (an injected bug)"},
        _calibration,
    ),
}


MECHANISMS_OF = {"protocol": MECHANISMS, "tree": TREE_MECHANISMS}


def switches_of(name: str, semantics: str) -> frozenset[str]:
    """Return the switches for semantics such as ``original``, ``repaired`` or ``original,+promise``.

    Raises:
        ValueError: the model has no mechanisms, or the text names an unknown one.
    """
    if name not in MECHANISMS_OF:
        raise ValueError(f"{name} has no mechanisms: --semantics is for {' and '.join(MECHANISMS_OF)}")
    names = MECHANISMS_OF[name]
    original = ORIGINAL_MECHANISMS & {*names}
    on = chosen(semantics, names, {"original": original, "seed": original, "repaired": frozenset(names)}, "original")
    return frozenset(f"without-{mechanism}" for mechanism in names if mechanism not in on)


def build(name: str, given: Mapping[str, int | None], switches: frozenset[str]) -> Model[Any, Any]:
    """Build a model with these bounds, and defaults for the others.

    Raises:
        ValueError: the model, a bound or a switch is unknown, or a bound is out of range.
    """
    if name not in MODELS:
        raise ValueError(f"there is no model {name!r}: expected one of {', '.join(MODELS)}")
    entry = MODELS[name]
    bounds = {key: bound.default for key, bound in entry.bounds.items()}
    for key, value in given.items():
        if value is None:
            continue
        if key not in entry.bounds:
            raise ValueError(f"{name} has no bound {key!r}: expected one of {', '.join(entry.bounds)}")
        bound = entry.bounds[key]
        if not bound.low <= value <= bound.high:
            raise ValueError(f"{key} is {value}: expected {bound.low} to {bound.high} ({bound.meaning})")
        bounds[key] = value
    for switch in sorted(switches - set(entry.switches)):
        raise ValueError(f"{name} has {_none_such(entry, switch)}")
    return replace(entry.build(bounds, switches), bounds=bounds, switches=tuple(sorted(switches)))


def parameters(model: Model[Any, Any]) -> list[str]:
    """Describe a model's bounds, enabled switches and disabled mechanisms."""
    entry = MODELS[model.name]
    parts = []
    for name, value in model.bounds.items():
        what = name.replace("_", " ")
        if value == 1:
            what = what.removesuffix("es" if what == "losses" else "s")
        parts.append(f"{'any number of' if entry.bounds[name].unbounded(value) else value} {what}")
    return parts + [option(switch) for switch in sorted(model.switches, key=lambda name: name.startswith(WITHOUT))]


def option(switch: str) -> str:
    """Format a switch as its option without dashes, such as "without flush-before-ack"."""
    if switch.startswith(WITHOUT):
        return f"without {switch.removeprefix(WITHOUT).replace('_', '-')}"
    return f"with {switch}"


def _none_such(entry: Entry, switch: str) -> str:
    """Return the error message for an unknown switch, with the valid ones."""
    if switch.startswith(WITHOUT):
        known = [option(name).removeprefix("without ") for name in entry.switches if name.startswith(WITHOUT)]
        named = option(switch).removeprefix("without ")
        return f"no mechanism {named!r}: expected one of {', '.join(known) or 'none'}"
    known = [name for name in entry.switches if not name.startswith(WITHOUT)]
    return f"no switch {switch!r}: expected one of {', '.join(known) or 'none'}"
