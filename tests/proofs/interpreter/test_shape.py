"""A state fits a template only if some values of the unknowns make the two alike."""

from dataclasses import dataclass

import pytest

from hammer2_proofs.interpreter.circuit import either, scope, solve
from hammer2_proofs.interpreter.shape import outside_the_template
from hammer2_proofs.interpreter.unknowns import Unknowns
from hammer2_proofs.interpreter.values import Bytes, adopted


@dataclass(eq=False)
class State:
    tid: object
    flag: object
    marks: object
    other_marks: object
    content: object
    row: object


def fits(**changes):
    with scope():
        any_ = Unknowns()
        content = Bytes([any_.number()] * 3 + [7], bytes)
        template = State(any_.number(), any_.one_of(0, 1), any_.subset(range(2)), set(), content, [any_.number()])
        fields = {"tid": 5, "flag": 1, "marks": {1}, "other_marks": set(), "content": b"aaa\7", "row": [3]}
        found = outside_the_template(adopted(template, {}), adopted(State(**fields | changes), {}))
        return solve([either(*[each.when for each in found])], 10) is None


def test_a_state_of_the_template_fits():
    assert fits()


@pytest.mark.parametrize(
    "changes",
    [
        {"tid": None},
        {"tid": True},
        {"flag": 2},
        {"flag": True},
        {"marks": {2}},
        {"other_marks": {0}},
        dict.fromkeys(("marks", "other_marks"), set()),  # noqa: RUF024 - the sharing is the point
        {"content": b"aba\7"},
        {"content": b"aaaa"},
        {"content": bytearray(b"aaa\7")},
        {"row": []},
        {"row": [3, 3]},
    ],
)
def test_another_state_does_not(changes):
    assert not fits(**changes)


def test_a_template_may_not_use_an_unknown_twice():
    tid = Unknowns().number()
    with pytest.raises(ValueError, match="twice"):
        outside_the_template((tid, tid), (1, 2))
