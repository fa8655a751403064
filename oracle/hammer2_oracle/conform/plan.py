"""The options of a conformance test, and the checks that they leave out."""

from collections.abc import Iterator
from typing import NamedTuple

from hammer2_oracle.conform.operation.by_contracts import WITH_CONTRACTS
from hammer2_oracle.conform.port.messages import Introduction
from hammer2_oracle.conform.vote.baseline import Baseline
from hammer2_oracle.terminal.restrictions import Gap, Restriction, unless_accepted
from hammer2_proofs.support.words import counted
from hammer2_spec.semantics import Semantics, parse


class Plan(NamedTuple):
    """The options of a conformance test."""

    semantics: Semantics | None = None
    """The expected semantics. None uses the implementation's claim."""
    infer: bool = False
    """Infer the semantics from the answers."""
    slots: int = 2
    """Test all clusters of up to this many slots. Each further slot takes about 25 times as long."""
    examples: int = 200
    """The number of random examples for each part."""
    programs: int = 1_000
    """The number of fault-free runs, each of which ends in one tested operation. 0 tests no operation at all."""
    seed: int = 20150330
    timeout: float = 10.0
    """Seconds to wait for each reply."""
    strict: bool = False
    """Require the guarantees of our protocol from a cluster, beyond linearizability."""
    recovery_window: float = 10.0
    """Seconds in which a majority must serve again after a fault."""
    clients: int = 8
    fault_rounds: int = 7
    """The number of faults in the concurrent test. 0 leaves the test out."""
    concurrent_only: bool = False
    accept: tuple[str, ...] = ()
    """The restrictions that do not make the run undecided, such as ``skipped``."""
    misplaced: tuple[Restriction, ...] = ()
    """The options that went to the port, although they may have been meant for this plan."""
    baseline: Baseline | None = None
    """The violations to allow, if resolve is judged by its properties and not by the reference's answers."""
    only: tuple[str, ...] = ()
    """The parts and the operations to test. Empty selects all that the port offers."""
    fail_fast: bool = False
    """End the test at its first failure."""

    def restrictions(self, port: Introduction) -> Iterator[Restriction]:
        """Yield the options that test this port less than the defaults would."""
        yield from self.misplaced
        default = Plan()
        parts = self.parts(port)
        if self.only:
            yield Restriction(f"only {', '.join(self.only)}", f"--only {','.join(self.only)}")
        if self.concurrent_only:
            yield Restriction("only the concurrent test", "--concurrent-only")
        if self.infer:
            yield Restriction("the expected repairs are inferred from the answers", "--semantics auto")
        if self.baseline and self.programs and "operations" in parts and not self.uses_contracts(port):
            what = "no operation was tested, because only those of a repaired port can be judged by their contracts"
            yield unless_accepted(what, Gap.NO_OPERATIONS, self.accept)
        if self.slots < default.slots and parts & {"resolve", "check", "collect"}:
            yield Restriction(f"all clusters only up to {counted(self.slots, 'member')}", f"--slots {self.slots}")
        if self.slots < default.slots and "recovery" in parts:
            what = f"the searches and sweeps of the recovery only on up to {counted(self.slots + 1, 'node')}"
            yield Restriction(what, f"--slots {self.slots}")
        if self.examples < default.examples and parts:
            yield Restriction(f"{_fewer(self.examples)} random examples", f"--examples {self.examples}")
        if self.programs < default.programs and "operations" in parts:
            yield Restriction(f"{_fewer(self.programs)} fault-free cases of operations", f"--programs {self.programs}")
        if self.recovery_window > default.recovery_window and "scenarios" in port.parts and not self.strict:
            yield Restriction("a longer time to recover", f"--recovery-window {self.recovery_window:g}")
        if self.fault_rounds < default.fault_rounds and is_concurrent(port):
            what = f"{_fewer(self.fault_rounds)} rounds of the concurrent test"
            yield Restriction(what, f"--fault-rounds {self.fault_rounds}")
        if self.clients < default.clients and is_concurrent(port):
            yield Restriction("fewer concurrent clients", f"--clients {self.clients}")

    def uses_contracts(self, port: Introduction) -> bool:
        """Return whether the contracts judge this port's operations. A baseline excuses no broken contract."""
        if not self.baseline or self.infer or self.concurrent_only:
            return False
        return bool(self.operations(port)) and (self.semantics or parse(port.semantics)) in WITH_CONTRACTS

    def operations(self, port: Introduction) -> list[str]:
        """Return the operations whose single calls are selected."""
        if "operations" not in port.parts:
            return []
        return [name for name in port.implemented if not self.only or {name, "operations"} & {*self.only}]

    def parts(self, port: Introduction) -> set[str]:
        """Return the parts that are selected, wholly or in part. move and heal are tested only in the recovery."""
        if self.concurrent_only:
            return set()
        selected = {"recovery" if name in ("move", "heal") else name for name in self.only or port.parts}
        return (selected | ({"operations"} if self.operations(port) else set())) & {*port.parts}


def is_concurrent(port: Introduction) -> bool:
    """Return whether a port can take the concurrent test."""
    return "scenarios" in port.parts and "concurrent" in port.capabilities


def _fewer(count: int) -> str:
    return "fewer" if count else "no"
