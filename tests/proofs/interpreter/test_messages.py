"""A message is evaluated, and nothing that the proof follows can depend on a text or a counter."""

from types import NoneType

import pytest

from hammer2_proofs.interpreter.circuit import TRUE, scope, solve
from hammer2_proofs.interpreter.messages import Messages
from hammer2_proofs.interpreter.runs import Failure, Unsupported
from hammer2_proofs.interpreter.unknowns import Unknowns

HEAD = """
import logging
from dataclasses import dataclass, replace
log = logging.getLogger(__name__)
@dataclass(eq=False)
class Box:
    kept: int = 0
    count: int = 0
    last: object = None
def f(n):
    box = Box()
    """
HARMLESS = [
    "box.count += n; box.count = max(box.count - 1, n); box.last = f'{n}'; replace(box, count=n)",
    "log.debug('%d %d', None); logging.error(f'{box} {box.count + 1:#x} {box.last!r:>9}'); log.info(str(n))",
]
RAISING = [
    "log.debug('%s', 1 // (0 if n else 1))",
    "log.debug(f'{[][0]}')",
    "log.debug(f'{n or None:d}')",
    "log.debug(f'{n:s}')",
    "box.count += [][0]",
    "seen = []; log.debug('%s', seen.append(n)); assert not seen",
]
REFUSED = [
    "assert box.count",
    "assert box.count < 100",
    "assert box.last is None",
    "assert box.count in {0}",
    "assert (box.count,) == (0,)",
    "assert f'{n}' != '1'",
    "assert replace(box).count == 0",
    "box.kept = box.count",
    "box.count = None",
    "Box(count=None)",
    "box.last += 1",
    "box.last = box",
    "[0][box.count]",
    "1 // box.count",
    "log.debug(f'{n:c}')",
    "log.debug(f'{box.last:d}')",
    "log.debug(f'{n:{n}}')",
    "log.debug('', extra={'msg': 1})",
    "log.isEnabledFor(10)",
]


@pytest.mark.parametrize(
    ("line", "kind"),
    [
        (line, kind)
        for lines, kind in ((HARMLESS, NoneType), (RAISING, Failure), (REFUSED, Unsupported))
        for line in lines
    ],
)
def test_the_first_ending_of_a_line(line, kind, tmp_path):
    file, module = tmp_path / "module.py", {"__name__": __name__}
    file.write_text(HEAD + line)
    exec(compile(HEAD + line, file, "exec"), module)  # noqa: S102 - our own text
    interpreter = Messages({}, {(module["Box"], "count"): 0, (module["Box"], "last"): None})
    with scope():
        interpreter.under(TRUE, interpreter.call, module["f"], Unknowns().number())
        assert isinstance(next((each for each in interpreter.failures if solve([each.when], 10)), None), kind)
