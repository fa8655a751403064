"""A backend of Hypothesis whose examples depend only on the seed, and are independent of each other."""

from typing import Final

from hypothesis.internal.conjecture.providers import AVAILABLE_PROVIDERS, HypothesisProvider


class SeedAlone(HypothesisProvider):
    """A provider whose draws depend only on the seed.

    Hypothesis's default mixes in constants from the loaded modules, and its search for novel inputs depends on memory
    addresses. A custom backend disables the latter, and also the variations that the default makes of each example.
    """

    def _maybe_draw_constant(self, *_: object, **__: object) -> None:
        """Draw no constants. The strategies list their own special values."""


BACKEND: Final = "hammer2-cluster"
AVAILABLE_PROVIDERS[BACKEND] = f"{__name__}.{SeedAlone.__name__}"
