"""Released names that no check uses: bugs whose pieces may be any text. New code uses ``mutation.injection``."""

import ast
import inspect
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from textwrap import dedent

from hammer2_proofs.engines.mutation.injection import compiled, running
from hammer2_proofs.engines.mutation.pieces import replace_piece
from hammer2_proofs.store.schedules.injected_bugs import own_restart_results
from hammer2_proofs.store.schedules.media import images
from hammer2_proofs.store.schedules.world import Scenario


@dataclass(frozen=True)
class InjectedBug:
    """Replacements in the source of one function, and a scenario to explore."""

    why: str
    owner: object
    method: str
    changes: tuple[tuple[str, str], ...]
    scenario: Scenario
    shows: str = ""

    def apply(self) -> AbstractContextManager[None]:
        """Inject the bug for the duration of a ``with`` block."""
        images(self.scenario.masters, self.scenario.slaves)  # cached, and made without the bug
        return edited(self.owner, self.method, self.changes)

    planted = apply


Plant = InjectedBug


@contextmanager
def edited(owner: object, name: str, changes: tuple[tuple[str, str], ...]) -> Iterator[None]:
    """Replace pieces of a function of a class or module. Raises ValueError unless each occurs exactly once."""
    decorated = inspect.getattr_static(owner, name)
    source = dedent(inspect.getsource(getattr(decorated, "fget", decorated)))
    for old, new in changes:
        tree = ast.parse(source)
        try:
            replace_piece(tree, old, new)
            source = ast.unparse(tree)
        except ValueError:
            if source.count(old) != 1:
                raise
            source = source.replace(old, new)
    with own_restart_results(), running(compiled(source, name), owner, name):
        yield
