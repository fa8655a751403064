"""The checkers of the simulation. Each one judges one promise of the store, by its disks and its messages.

The ``World`` is the simulated deployment with the model of its contents. The ``FaultHistory`` says which failures the
injected faults permit. *Rules* are the steps of the state machine. ``Page`` checks against the abstract protocol.
"""

from typing import Final

from hammer2_proofs.store.stateful.checks.answers import Answers
from hammer2_proofs.store.stateful.checks.availability import Availability
from hammer2_proofs.store.stateful.checks.freemap import Freemaps
from hammer2_proofs.store.stateful.checks.headers import Headers
from hammer2_proofs.store.stateful.checks.healing import Healing
from hammer2_proofs.store.stateful.checks.locks import NodeLocks
from hammer2_proofs.store.stateful.checks.majorities import Majorities
from hammer2_proofs.store.stateful.checks.protocol import Page
from hammer2_proofs.store.stateful.checks.queues import Queues
from hammer2_proofs.store.stateful.checks.reports import Reports
from hammer2_proofs.store.stateful.checks.soft_files import SoftFiles
from hammer2_proofs.store.stateful.checks.versions import Versions
from hammer2_proofs.store.stateful.checks.views import Views
from hammer2_proofs.store.stateful.simulator.history import FaultHistory
from hammer2_proofs.store.stateful.simulator.world import World


class Checks:
    """All checkers of one run. Most follow the world's events; rules call the others."""

    def __init__(self, world: World, history: FaultHistory) -> None:
        """Let the checkers follow a world."""
        for follower in (Headers, Freemaps, Versions, NodeLocks, Views, Page):
            follower(world, history)
        self.soft_files: Final = SoftFiles(world, history)
        self.queues: Final = Queues(world)
        self.majorities: Final = Majorities(world, history)
        self.availability: Final = Availability(world, history)
        self.answers: Final = Answers(world, history, self.availability)
        self.reports: Final = Reports(world, history)
        self.healing: Final = Healing(world, history)
