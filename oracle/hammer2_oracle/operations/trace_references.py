"""Validate that a trace refers only to existing objects, and that all data has a valid size.

An operation trace names chains, clusters, inodes and PFSs (``pmp``) by number, in order of creation. The decoder checks
only types, so this pass counts the objects as the steps create them. A bad number is then reported as malformed input,
with its JSON path, before the replay uses it. ``fx`` holds the effects of a call to the chain layer.
"""

from collections.abc import Iterable, Sequence
from typing import Any, Final, NoReturn

from msgspec import UNSET, ValidationError

from hammer2_oracle.operations import record as records
from hammer2_spec.vocabulary import INODE_BYTES

MAX_DATA: Final = 2**20
"""The maximum size of a chain's data. HAMMER2's largest block has 2^16 bytes."""
MAX_TOTAL_DATA: Final = 2**27
"""The maximum size of the data of all chains together. A few bytes of JSON can stand for MAX_DATA."""


def _refuse(path: str, found: object, expected: str) -> NoReturn:
    raise ValidationError(f"{found} does not exist, expected {expected} - at `$.{path}`")


class Objects:
    """The objects that exist at some point of a trace."""

    def __init__(self, world: records.World, path: str = "world") -> None:
        self._pmps = len(world.pmps)
        self._inodes = len(world.inodes)
        self._clusters = 0
        self._bytes: list[int] = []
        self._data_sizes: dict[int, int] = {}
        self._total_data = 0
        self.add_chains(world.chains, f"{path}.chains")
        for i, cluster in enumerate(world.clusters):
            self.add_cluster(cluster, f"{path}.clusters[{i}]")

    def _expect(self, number: int | None, count: int, path: str) -> None:
        if number is not None and not 0 <= number < count:
            _refuse(path, number, f"0..{count - 1}" if count else "null")

    def chain(self, number: int | None, path: str) -> None:
        """Reject a reference to a chain that does not exist."""
        self._expect(number, len(self._bytes), path)

    def _data(self, runs: records.Runs | None, number: int, path: str) -> None:
        size = sum(count for count, _ in runs or ())
        least = max(INODE_BYTES, self._bytes[number])
        if runs is not None and not least <= size <= MAX_DATA:
            expected = f"{least}..{MAX_DATA}" if least <= MAX_DATA else f"at most {MAX_DATA}, for a smaller chain"
            raise ValidationError(f"Expected counts that sum to {expected}, got {size} - at `$.{path}`")
        self._total_data += size - self._data_sizes.get(number, 0)
        self._data_sizes[number] = size
        if self._total_data > MAX_TOTAL_DATA:
            raise ValidationError(f"Expected at most {MAX_TOTAL_DATA >> 20} MiB of data in all chains - at `$.{path}`")

    def add_chains(self, chains: Sequence[records.ChainRecord], path: str) -> None:
        """Add chains, which may be each other's parents."""
        first = len(self._bytes)
        self._bytes.extend(chain.bytes for chain in chains)
        for i, chain in enumerate(chains):
            self.chain(chain.parent, f"{path}[{i}].parent")
            self._expect(chain.pmp, self._pmps, f"{path}[{i}].pmp")
            self._data(chain.data, first + i, f"{path}[{i}].data")

    def add_cluster(self, cluster: records.ClusterRecord, path: str) -> None:
        """Add a cluster."""
        self._clusters += 1
        self._expect(cluster.pmp, self._pmps, f"{path}.pmp")
        self.chain(cluster.focus, f"{path}.focus")
        for i, chain in enumerate(cluster.slots):
            self.chain(chain, f"{path}.slots[{i}]")

    def assign(self, assignments: Iterable[tuple[int, str, int | None]], path: str) -> None:
        """Validate assignments to chain fields."""
        for i, (number, name, value) in enumerate(assignments):
            self.chain(number, f"{path}[{i}][0]")
            if name == "parent":
                self.chain(value, f"{path}[{i}][2]")
            elif name == "pmp":
                self._expect(value, self._pmps, f"{path}[{i}][2]")
            elif value is None and name != "hmp":
                raise ValidationError(f"Expected `int`, got `null` - at `$.{path}[{i}][2]`")
            elif name == "bytes" and value is not None:
                self._bytes[number] = value

    def arguments(self, args: Any, path: str) -> None:  # noqa: ANN401 - a record whose class depends on the operation
        """Validate an operation's arguments."""
        for name in ("cluster", "cparent"):
            self._expect(getattr(args, name, None), self._clusters, f"{path}.{name}")
        self.other_arguments(args, path)

    def other_arguments(self, args: Any, path: str) -> None:  # noqa: ANN401 - its class depends on the operation
        """Validate the arguments that are not clusters."""
        self.chain(getattr(args, "chain", None), f"{path}.chain")
        self._expect(getattr(args, "ip", None), self._inodes, f"{path}.ip")
        pmp = getattr(args, "pmp", UNSET)
        if isinstance(pmp, list):
            for i, change in enumerate(pmp):
                self._expect(change.pmp, self._pmps, f"{path}.pmp[{i}][0]")
        elif isinstance(pmp, int):
            self._expect(pmp, self._pmps, f"{path}.pmp")
        for number in getattr(args, "behind", None) or ():
            self._expect(number, self._pmps, f"{path}.behind")
        self.assign(getattr(args, "set", None) or (), f"{path}.set")
        for i, (number, *_) in enumerate(getattr(args, "poke", None) or ()):
            self.chain(number, f"{path}.poke[{i}][0]")

    def effects(self, fx: Any, path: str) -> None:  # noqa: ANN401 - a record whose class depends on the call
        """Validate and apply a call's effects in order."""
        self.add_chains(fx.new or (), f"{path}.new")
        self.assign(fx.set or (), f"{path}.set")
        for i, (number, runs) in enumerate(fx.data or ()):
            self.chain(number, f"{path}.data[{i}][0]")
            self._data(runs, number, f"{path}.data[{i}][1]")
        if fx.disconnects is not UNSET:
            self._expect(0, self._pmps, f"{path}.disconnects")
        for name in ("parent", "chain"):
            self.chain(getattr(fx, name, None) or None, f"{path}.{name}")
        if isinstance(fx, records.Found):
            self.chain(fx.ret, f"{path}.ret")
        if isinstance(fx, records.InodeCreated):
            self._expect(fx.ip, self._inodes, f"{path}.ip")
            if fx.cluster is not None:
                self.add_cluster(fx.cluster, f"{path}.cluster")

    def call(self, call: records.AnyCall, path: str) -> None:
        """Validate a call and its effects."""
        if isinstance(call, records.Kmalloc):
            self._clusters += 1
        fx = getattr(call, "fx", UNSET)
        if fx is not UNSET:
            self.effects(fx, f"{path}.fx")


def require_whole(trace: records.Trace) -> None:
    """Validate a trace's references. Raise msgspec.ValidationError with the path of the field."""
    objects = Objects(trace.world)
    for n, step in enumerate(trace.steps):
        if n and trace.steps[n - 1].outcome != "ok":
            path = f"steps[{n - 1}].outcome"
            raise ValidationError(
                f"Expected `ok`, because steps follow, got `{trace.steps[n - 1].outcome}` - at `$.{path}`"
            )
        objects.arguments(step.args, f"steps[{n}].args")
        for i, call in enumerate(step.calls):
            objects.call(call, f"steps[{n}].calls[{i}]")
