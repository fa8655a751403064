"""What the interpreter does not know exactly is refused, with the file, the line and the cause."""

import pytest

from hammer2_proofs.interpreter import limits
from hammer2_proofs.interpreter.circuit import TRUE, scope, solve
from hammer2_proofs.interpreter.interpreter import Interpreter
from hammer2_proofs.interpreter.modules import checked
from hammer2_proofs.interpreter.runs import SET_ORDER, Assertion, Failure, Unsupported
from hammer2_proofs.interpreter.unknowns import Unknowns
from hammer2_spec import vocabulary

HEAD = "import icontract\nfrom dataclasses import dataclass, field\nfrom typing import NamedTuple\n"
F = "def f(slots, n):\n "

# In each text, the line of the refusal ends with "#".
IN_A_RUN = [
    (F + "for slot in slots:\n  n = slot\n return n #", SET_ORDER),
    (F + "for slot in slots: #\n  break", SET_ORDER),
    (F + "for slot in slots: #\n  return slot", SET_ORDER),
    (F + "found = []\n for slot in slots:\n  found.append(slot) #", SET_ORDER),
    (F + "found = set()\n for slot in slots: #\n  found.add(slot + len(found))", SET_ORDER),
    (F + "for slot in slots:\n  n += n * slot #", SET_ORDER),
    (F + "return list(slots)[0] #", SET_ORDER),
    (F + "return tuple(slots) #", SET_ORDER),
    (F + "one, other = slots #", SET_ORDER),
    (F + "return max(slots, key=lambda slot: slot // 2, default=0) #", SET_ORDER),
    (F + "return sorted(slots, key=lambda slot: 0) #", SET_ORDER),
    (F + "return {0: slot for slot in slots} #", SET_ORDER),
    (F + "return next((slot for slot in slots), 0) #", SET_ORDER),
    (F + "return any(1 // slot for slot in slots) #", SET_ORDER),
    (F + "seen = []\n return any(seen.append(slot) for slot in slots) #", SET_ORDER),
    (F + "return slots.pop() #", "set.pop"),
    (F + "pairs = enumerate([1]) #", "enumerate"),
    (F + "items = (slot for slot in slots) #", "generator"),
    (F + "items = [1]\n for _, item in enumerate(items):\n  items.append(item) #", "during a loop"),
    (F + "table = {1: 1}\n for key in table.keys():\n  table[2] = key #", "during a loop"),
    (F + "items = [1]\n items.extend(len(items) for _ in (1, 2)) #", "an iterator beside"),
    (F + "return [lambda: k for k in (1, 2)] #", "lambda"),
    (F + "[last := k for k in (1, 2)]\n return last #", "comprehension"),
    (F + "return n is int(n) #", "identity"),
    (F + "return {n > 0, 1} #", "bool in a set"),
    (F + "return n / 2 #", "expression"),
    (F + "return 2 ** -1 #", "negative power"),
    (F + "return f'{n}' #", "expression"),
    (F + "return isinstance(n, int) #", "isinstance"),
    (F + "return f(**{}) #", "**"),
    (F + "return n.__class__ #", "underscores"),
    (F + "return 0\n yield #", "Yield"),
    (F + "try: #\n  pass\n finally:\n  pass\n return 0", "Try"),
    (F + "match slots:\n  case [_]: pass #", "MatchSequence"),
    (F + "return sum(range(1 << 32)) #", "items"),
    (F + "return [0] * 10**9 #", "items"),
    (F + "return 1 << 10**9 #", "bits"),
    (F + "while n: #\n  n -= 1", "rounds"),
    (F + "return f(slots, n) #", "nested"),
    ("def f(slots, n, seen=[]):\n seen.append(n) #", "outlives the call"),
    ("SEEN = set()\n" + F + "SEEN.add(0) #", "outlives the call"),
    ("class Box:\n seen = []\n" + F + "Box.seen.append(n) #", "outlives the call"),
    ("class Tid(NamedTuple):\n n: int\n def __gt__(self, other): pass\n" + F + "Tid(n) #", "constructor"),
    ("@dataclass\nclass Box:\n def __post_init__(self): pass\n" + F + "Box() #", "constructor"),
    ("N = 1\ndef g[N](): return N #\n" + F + "g()", "one plain function"),
    ("one, two = lambda: 1, lambda: 2 #\n" + F + "return two()", "not that of one plain function"),
    ("def outer(k):\n def inner(): return k #\n return inner\ng = outer(1)\n" + F + "g()", "one plain function"),
    ("@icontract.require(lambda n: n)\ndef g(n): return g(0) #\n" + F + "g(1)", "skips its contracts"),
    ("@icontract.require(lambda _ARGS: 1)\ndef g(): pass\n" + F + "g() #", "_ARGS"),
    ("@icontract.require(lambda s: s.add(1) or 1) #\ndef g(s): pass\n" + F + "g(slots)", "changes something"),
]
AT_THE_IMPORT = [
    ("import os #", "the import of os"),
    ("from typing import ClassVar #", "the import of ClassVar"),
    ("from port.absent import name #", "no module absent"),
    ("from port.module import name #", "cycle"),
    ("from . import other\nother.helper = len #", "an assignment to other.helper"),
    ("from .other import *  #", "has no *"),
    ("A = 1\nA = 2 #", "bound twice"),
    ("type Slots = set[int] #", "assign the alias"),
    ("print() #", "runs at the import"),
    ("if True: #\n A = 1", "runs at the import"),
    ("def f(): pass\nA = f() #", "no plain constant"),
    ("def frozenset(): pass\nA = frozenset() #", "no plain constant"),
    ("def f(seen=[]): pass #", "no plain constant"),
    ("def f(n: print()): pass #", "annotation"),
    ("def __getattr__(name): pass #", "special name"),
    ("def f():\n global A #", "global"),
    ("def f():\n import os #", "import inside"),
    ("TABLE = {1: 2}\ndef f():\n TABLE.clear() #", "could be changed"),
    ("def wrap(f): pass\n@wrap #\ndef f(): pass", "decorator"),
    ("@icontract.require(lambda: True, enabled=False) #\ndef f(): pass", "option of a contract"),
    ("@icontract.require(lambda: True, error=ValueError) #\ndef f(): pass", "option of a contract"),
    ("class Slots(set): #\n pass", "subclass"),
    ("class Box:\n def __eq__(self, other): pass #", "special name"),
    ("@dataclass\nclass Box:\n n: int = field(compare=False) #", "option compare"),
    ("A = 1 << 200\nB = A * A #", "bits"),
    ("A = frozenset(range(1 << 32)) #", "items"),
    ("A = 1" + " + 0" * 250 + " #", "nested"),
    ("A = 1" + " + 0" * 20_000 + " #", "nested"),
    ("return #", "syntax error"),
    ("import logging\nlogging.basicConfig() #", "runs at the import"),
    ("import logging\nlog = logging.getLogger(print()) #", "no plain constant"),
    ("import logging\nlog = logging.getLogger()\n@dataclass\nclass Box:\n log: object = log #", "logger"),
    ("from enum import auto\nA = auto() #", "no plain constant"),
]


def test_a_named_tuple_is_still_made_after_its_annotations_were_read(tmp_path):
    text = "class Tid(NamedTuple):\n n: int\nTid.__annotations__\n" + F + "Tid(n)"
    assert first_ending(tmp_path / "module.py", HEAD + text) is None


def marked_line(text):
    [line] = [number for number, each in enumerate(text.splitlines(), 1) if each.endswith("#")]
    return line


def first_ending(file, text):
    file.write_text(text)
    module, unknowns, interpreter = {"__name__": __name__}, Unknowns(), Interpreter({})
    exec(compile(text, file, "exec"), module)  # noqa: S102 - our own text
    with scope():
        interpreter.under(TRUE, interpreter.call, module["f"], unknowns.subset(range(3)), unknowns.number())
        return next((each for each in interpreter.failures if solve([each.when], 10)), None)


@pytest.mark.parametrize(("text", "cause"), IN_A_RUN)
def test_a_run_is_refused(text, cause, tmp_path):
    file = tmp_path / "module.py"
    failing = first_ending(file, HEAD + text)
    assert (type(failing), failing.file, failing.line) == (Unsupported, str(file), marked_line(HEAD + text))
    assert cause in failing.cause


@pytest.mark.parametrize(
    ("text", "kind"),
    [
        (F + "assert n, f'{n} is zero'", Assertion),
        (F + "return min(slots)", Failure),
        ("@icontract.require(lambda n: n)\ndef g(n): pass\n" + F + "g(n)", Failure),
        (F + "if n < n - 1:\n  return n / 2", type(None)),
        (F + "for slot in slots:\n  n += slot\n return n, max(slots, default=0), all(k for k in slots)", type(None)),
        (F + "for slot in slots:\n  if slot > n:\n   return True\n return sorted(list(slots))", type(None)),
    ],
)
def test_a_failure_or_an_unreachable_line_is_no_refusal(text, kind, tmp_path):
    assert type(first_ending(tmp_path / "module.py", HEAD + text)) is kind


def test_work_has_a_budget(tmp_path, monkeypatch):
    monkeypatch.setattr(limits, "STEPS", 10_000)
    with pytest.raises(limits.Refused, match=r"module\.py:2: more than 10,000 steps"):
        first_ending(tmp_path / "module.py", F + "return [0 for _ in range(999) for _ in range(999)]")


@pytest.mark.parametrize(("text", "cause"), AT_THE_IMPORT, ids=range(len(AT_THE_IMPORT)))
def test_a_module_is_refused_before_its_import(text, cause, tmp_path):
    (tmp_path / "other.py").write_text("def helper(): pass")
    (tmp_path / "module.py").write_text(HEAD + text)
    with pytest.raises(limits.Refused) as unsupported:
        checked(tmp_path, "port", vocabulary)
    assert (unsupported.value.file, unsupported.value.line) == (str(tmp_path / "module.py"), marked_line(HEAD + text))
    assert cause in unsupported.value.cause


@pytest.mark.parametrize(
    ("make", "cause"),
    [
        (lambda folder: (folder / "table.py").write_text("#" * (limits.FILE_BYTES + 1)), "bytes"),
        (lambda folder: (folder / "link.py").symlink_to(__file__), "no plain file"),
        (lambda folder: (folder / "vote.pyc").touch(), "no plain file"),
        (lambda folder: (folder / "vote").mkdir() or (folder / "vote" / "__init__.py").touch(), "no plain file"),
    ],
    ids=["huge", "link", "bytecode", "subpackage"],
)
def test_a_file_is_refused_unread(make, cause, tmp_path):
    make(tmp_path)
    with pytest.raises(limits.Refused, match=cause):
        checked(tmp_path, "port", vocabulary)
