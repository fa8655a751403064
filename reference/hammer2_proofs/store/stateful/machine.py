"""The scenarios of the simulation as a Hypothesis state machine.

Each Hypothesis rule is a whole *scenario*: a few related steps, such as a fault and the calls that it disturbs. Each
step calls a method of ``System``. The machine declares no invariants, because the system's checkers run during the
steps. ``teardown`` ends all faults, and requires the store to recover.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any, Final

from hypothesis import strategies as st
from hypothesis.stateful import initialize, precondition, rule

from hammer2_proofs.common.aiming import Aim
from hammer2_proofs.store.stateful import scenarios
from hammer2_proofs.store.stateful.aimed_strikes import CALLS, aimed_strikes
from hammer2_proofs.store.stateful.programs import SCENARIOS_PER_PROGRAM, Program
from hammer2_proofs.store.stateful.scenarios import Choose, Scenario, Setup, Step, choose_setup, opening_steps, steps_of
from hammer2_proofs.store.stateful.simulator.thresholds import as_saved
from hammer2_proofs.store.stateful.simulator.world import World
from hammer2_proofs.store.stateful.system import System
from hammer2_proofs.support.cpu_timer import check_cpu_limit, restart_cpu_limit
from hammer2_proofs.support.machines import MachineThatMustRun, own_exception

__all__ = ["ClusterMachine", "Program", "Setup"]  # the names in a printed failure


def _chooser(draw: st.DrawFn) -> Choose:
    return lambda values: draw(st.sampled_from(values))


@st.composite
def _openings(draw: st.DrawFn) -> Program:
    setup = choose_setup(_chooser(draw))
    return Program(setup, opening_steps(setup, _chooser(draw)))


@st.composite
def _steps(draw: st.DrawFn, scenario: Scenario) -> tuple[Step, ...]:
    machine: ClusterMachine = draw(st.runner())
    return steps_of(scenario, machine.setup, _chooser(draw))


def _rule(scenario: Scenario) -> Callable[..., Any]:
    """Return the rule that draws the steps of a scenario, and takes them."""

    def take_steps(machine: "ClusterMachine", steps: Sequence[Step]) -> None:
        for step in steps:
            machine.take(step)

    def is_possible(machine: "ClusterMachine") -> bool:
        return machine.setup.layout == "network" or scenario not in scenarios.ON_A_NETWORK

    take_steps.__name__ = scenario.__name__
    return precondition(is_possible)(rule(steps=_steps(scenario))(take_steps))


def _settings_of(world: World) -> list[object]:
    """Return what a new world has drawn. The later draws, such as the order of threads, depend on the store's code."""
    site = world.site
    return [
        as_saved(world.thresholds),
        [sorted(contents) for contents in world.model.possible()],
        [disk.image.size for disk in world.disks()],
        (site.auto_resync, site.client_count, site.scheduler.preemption),
        (site.drives.sync_seconds, site.drives.access_seconds, site.drives.short_write_rate),
    ]


class ClusterMachine(MachineThatMustRun):
    """Interleaves lock, modify, failure and resync on the shipped stack. A failure carries a runnable program."""

    rules_per_run: Final = 1 + SCENARIOS_PER_PROGRAM
    """For ``stateful_step_count``. Many short programs find more than a few long ones."""
    setup = Setup()
    program = Program(setup, ())
    """The steps so far."""
    aim: Aim | None = None
    """Set by ``fuzz``. It adds faults to the calls of half of the runs."""
    _system: System | None = None

    def __init__(self) -> None:
        """Start without a store."""
        super().__init__()
        self.counts: Final = Counter[str]()
        """The steps of the run, its calls and its rare events."""
        self._settings: list[object] = ["unknown, because the store did not open"]
        self._admissions: list[bool] = []

    @property
    def drawn(self) -> list[object]:
        """The settings that the seed of the setup has given, and whether the tolerance has admitted each fault."""
        return [*self._settings, *self._admissions]

    @initialize(opening=_openings())
    def open_store(self, opening: Program) -> None:
        """Create a store, and take the first steps."""
        self.setup = Setup(*opening.setup)
        self.program = Program(self.setup, ())
        self._system = System(*self.setup)
        self._settings = _settings_of(self._system.world)
        self._admissions = self._system.tolerance.admissions
        for step in opening.steps:
            self.take(step)

    fault_free_use = _rule(scenarios.fault_free_use)
    random_faults = _rule(scenarios.random_faults)
    fault_between_clients = _rule(scenarios.fault_between_clients)
    concurrent_puts = _rule(scenarios.concurrent_puts)
    lagging_node = _rule(scenarios.lagging_node)
    client_without_resources = _rule(scenarios.client_without_resources)
    two_failing_disks = _rule(scenarios.two_failing_disks)
    rotting_blocks = _rule(scenarios.rotting_blocks)
    restored_backup = _rule(scenarios.restored_backup)
    deleted_image = _rule(scenarios.deleted_image)
    slow_downloads = _rule(scenarios.slow_downloads)
    faults_in_commits = _rule(scenarios.faults_in_commits)
    power_loss_between_headers = _rule(scenarios.power_loss_between_headers)
    faults_in_repairs = _rule(scenarios.faults_in_repairs)
    rotating_absences = _rule(scenarios.rotating_absences)
    slow_nodes = _rule(scenarios.slow_nodes)
    users_of_one_engine = _rule(scenarios.users_of_one_engine)
    raw_blocks = _rule(scenarios.raw_blocks)
    renames_and_partial_writes = _rule(scenarios.renames_and_partial_writes)
    interrupted_renames = _rule(scenarios.interrupted_renames)
    rot_in_a_moved_block = _rule(scenarios.rot_in_a_moved_block)
    files_that_look_alike = _rule(scenarios.files_that_look_alike)
    rot_on_a_node_ahead = _rule(scenarios.rot_on_a_node_ahead)
    rot_beside_a_laggard = _rule(scenarios.rot_beside_a_laggard)
    scheduled_snapshots = _rule(scenarios.scheduled_snapshots)
    waiting_for_a_quorum = _rule(scenarios.waiting_for_a_quorum)
    race_for_one_file = _rule(scenarios.race_for_one_file)
    partitioned_clients = _rule(scenarios.partitioned_clients)

    def take(self, step: Step) -> None:
        """Call a rule of the system."""
        if self._system is not None:
            self.counts["steps"] += 1
            with self._reported(), self._noted(step, self._system):
                rule_name, arguments = step
                getattr(self._system, rule_name)(*arguments)
                check_cpu_limit()
            restart_cpu_limit()  # many costly steps are no endless loop

    @contextmanager
    def _noted(self, step: Step, system: System) -> Iterator[None]:
        """Add a step to the program, behind the faults that it gets meanwhile."""
        faults: list[Step] = []
        try:
            if self.aim is not None and self.setup.seed % 2 and step[0] in CALLS:
                with aimed_strikes(self.aim, system, step[0], faults):
                    yield
            else:
                yield
        finally:
            self.program = self.program._replace(steps=(*self.program.steps, *faults, step))

    def teardown(self) -> None:
        """Check that the store recovers completely, unless Hypothesis has abandoned the run."""
        if own_exception(self) is None:
            self.finish()
        self.close()

    def finish(self) -> None:
        """Check that the store recovers completely."""
        if self._system is not None:
            with self._reported():
                self._system.finish()
                self.counts.update(self._system.world.events.counts)

    def close(self) -> None:
        """Release the store. Later steps do nothing."""
        system, self._system = self._system, None
        if system is not None:
            system.close()

    @contextmanager
    def _reported(self) -> Iterator[None]:
        try:
            yield
        except BaseException as error:
            error.add_note(f"\n# This program repeats the failure.\n{self.program}\n")
            self.close()
            raise
