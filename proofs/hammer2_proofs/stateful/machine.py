"""The rules of ``System`` as a Hypothesis state machine."""

from collections.abc import Iterator
from contextlib import closing, contextmanager

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule

from hammer2_proofs.stateful.deployment import LAYOUTS
from hammer2_proofs.stateful.programs import RULES, SHAPES, Program, Step
from hammer2_proofs.stateful.system import System


def _steps(*rules: str) -> st.SearchStrategy[Step]:
    return st.one_of([st.tuples(st.just(name), st.tuples(*map(st.sampled_from, RULES[name]))) for name in rules])


class ClusterMachine(RuleBasedStateMachine):
    """Interleaves lock, modify, failure and resync on the shipped stack. A failure carries a runnable program."""

    _system: System | None = None

    @initialize(shape=st.sampled_from(SHAPES), seed=st.integers(0, 2**16), layout=st.sampled_from(LAYOUTS))
    def start(self, shape: tuple[int, int], seed: int, layout: str = "local") -> None:
        """Create a store. In each run, Hypothesis switches a random subset of the rules off."""
        self._program = Program((*shape, seed, layout), ())
        self._system = System(*shape, seed, layout)

    @contextmanager
    def _reported(self, system: System) -> Iterator[None]:
        try:
            yield
        except BaseException as error:
            error.add_note(f"Reproduce with:\n{self._program}")
            self._system = None
            system.close()
            raise

    def _take(self, step: Step) -> None:
        if self._system is not None:
            self._program = self._program._replace(steps=(*self._program.steps, step))
            with self._reported(self._system):
                getattr(self._system, step[0])(*step[1])

    @rule(step=_steps("lock", "unlock", "read", "download"))
    def lock(self, step: Step) -> None:
        """Take or release locks, or read."""
        self._take(step)

    @rule(step=_steps("change", "burst"))
    def modify(self, step: Step) -> None:
        """Change files or snapshots through the API."""
        self._take(step)

    @rule(step=_steps("begin", "start"))
    def modify_concurrently(self, step: Step) -> None:
        """Leave a change of another client or thread half done."""
        self._take(step)

    @rule(step=_steps("fail", "glitch", "drop", "cut_power", "restart", "slow_disk", "squeeze"))
    def fail(self, step: Step) -> None:
        """Break a disk or the power."""
        self._take(step)

    @rule(step=_steps("link", "echo", "swap", "attach"))
    def disturb_network(self, step: Step) -> None:
        """Break a link, or move nodes."""
        self._take(step)

    @rule(step=_steps("crash", "restart_nodes", "away", "reopen", "pause", "stall", "skew"))
    def disturb_processes(self, step: Step) -> None:
        """Restart or pause a process, or change its clock."""
        self._take(step)

    @rule(step=_steps("status", "command", "idle", "churn"))
    def operate(self, step: Step) -> None:
        """Run commands beside the clients, let time pass, or write many times."""
        self._take(step)

    @rule(step=_steps("rot", "rot_block", "back_up", "restore"))
    def tamper(self, step: Step) -> None:
        """Change an image behind the store's back."""
        self._take(step)

    @rule(step=_steps("heal", "recover", "resync", "replace", "delete_image"))
    def resync(self, step: Step) -> None:
        """Repair."""
        self._take(step)

    def teardown(self) -> None:
        """Check that the store recovers completely."""
        if self._system is not None:
            with closing(self._system) as system, self._reported(system):
                system.finish()
