"""The public entry point rejects an invalid configuration, and names the field."""

from typing import Any

import pytest

from hammer2_cluster.original.checked import decide
from hammer2_spec.semantics import SEED
from hammer2_spec.vote.configuration import FOREIGN, Configuration, Slot

MASTER = Slot(True, 6, 1, 0)


@pytest.mark.parametrize(
    ("configuration", "message"),
    [
        (Configuration(None, 1, None, 4), "slots is None, expected a sequence of Slots"),  # type: ignore[arg-type]  # wrong
        (Configuration({MASTER}, 1, None, 4), "slots is {Slot(present=True, "),  # type: ignore[arg-type]  # wrong
        (Configuration(((True, 6, 1, 0),), 1, None, 4), "slots[0] is (True, 6, 1, 0), expected a Slot"),  # type: ignore[arg-type]  # wrong
        (Configuration((MASTER, None), 1, None, 4), "slots[1] is None, expected a Slot"),  # type: ignore[arg-type]  # wrong
        (Configuration((MASTER,), 1, -2, 4), "prior is -2, expected 0..0"),
        (((MASTER,), 1, None, 4), "expected a Configuration"),
        (None, "configuration is None, expected a Configuration"),
    ],
)
def test_invalid_configuration_error_names_the_field(configuration: Any, message: str) -> None:
    with pytest.raises(ValueError) as refused:  # noqa: PT011 - the whole message is compared below
        decide(configuration)
    assert message in str(refused.value)


def test_slots_may_be_a_list_and_foreign_focus_is_minus_one() -> None:
    assert decide(Configuration([MASTER], 1, FOREIGN, 4), SEED).focus == FOREIGN == -1
