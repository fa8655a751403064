"""The EDN reader: Clojure's forms, limits, and seeded fuzzing."""

import io
import json
import random
import re
import sys
from types import SimpleNamespace

import pytest

from hammer2_oracle.history import edn
from hammer2_oracle.history.model import Opaque
from hammer2_oracle.records import reading
from hammer2_oracle.records.reading import Lines, Unreadable
from tests.oracle.history.test_command import EDN, event, lines, run


@pytest.fixture
def parse(monkeypatch):
    def parsed(text, piece=2**18):
        data = text if isinstance(text, bytes) else text.encode()
        monkeypatch.setattr(sys, "stdin", SimpleNamespace(buffer=io.BytesIO(data)))
        monkeypatch.setattr(reading, "PIECE", piece)
        return list(edn.edn_events(Lines("-")))

    return parsed


ATOMS = {
    "nil": None,
    "true": True,
    "0": 0,
    "-12": -12,
    "+7N": 7,
    "0x1F": 31,
    "017": 15,
    "123456789012345678901234567890": 123456789012345678901234567890,
    ":didn't": "didn't",
    ":a.b/c#?": "a.b/c#?",
    ":1é": "1é",
    '"two\nlines ; } #_"': "two\nlines ; } #_",
    r'"\"\\\n\u00e9\ud83d\ude00\101"': '"\\\né😀A',
    '""': "",
    r'"\ud800"': r"\ud800",
    r"\}": "}",
    r"\"": '"',
    r"\newline": "\n",
    r"\u0041": "A",
    '#inst "2020-01-01T00:00:00.000-00:00"': "2020-01-01T00:00:00.000-00:00",
    "#:ns{:a 1}": {"a": 1},
    "{[1] 2, nil 3}": {"[1]": 2, "null": 3},
    "#'a/b": Opaque("a/b"),
    "#{1 2}": Opaque("#{1 2}"),
    **{token: Opaque(token) for token in (r'#"\d+\"}"', "a.B$fn__1", "-", "1/2", "1.5M", "1.0E-5", "##-Inf", "##NaN")},
}
GAPS = [" ", ", ", "\n", "\t", ' ; ] "\n', " #_ :x ", " #_#_ 1 [2] ", " #_ ^:m #t {:a #_ 1 2} "]
PREFIXES = ["", "", "", "^:private ", "^{:line 1} ", "#a.b/Tag ", "^a ^b "]


def generated(draw, depth):
    """Return a form and its value."""
    if not depth or draw.random() < 0.5:
        return draw.choice(list(ATOMS.items()))
    parts = [generated(draw, depth - 1) for _ in range(draw.randrange(4))]
    texts = [draw.choice(PREFIXES) + text + draw.choice(GAPS) for text, _ in parts]
    if draw.random() < 0.5:
        return draw.choice(["[%s]", "(%s)"]) % "".join(texts), [part for _, part in parts]
    pairs = "".join(f":k{at}{draw.choice(GAPS)}{text}" for at, text in enumerate(texts))
    return f"{{{pairs}}}", {f"k{at}": part for at, (_, part) in enumerate(parts)}


def document(draw):
    opener, closer = draw.choice([("", ""), ("[", "]"), ("; comment\n^:m (", ")")])
    text = opener
    events = []
    for _ in range(3):
        form, value = generated(draw, 3)
        text += draw.choice(GAPS) + draw.choice(PREFIXES)
        events.append((text.count("\n") + 1, {"v": value}))
        text += f"{{:v {form}}}"
    return text + closer, events


@pytest.mark.slow
def test_generated_forms_are_read_back_however_the_text_is_cut(parse):
    for seed in range(500):
        text, events = document(draw := random.Random(seed))
        assert parse(text, draw.choice([1, 2, 7, 4096])) == events, seed


def test_plain_text_is_split_as_the_expression_splits_it():
    for seed in range(300):
        text = bytes(random.Random(seed).choices(edn.PLAIN + b" ,\n{}[]()" * 5, k=40))
        assert edn._split(text) == [token for token in edn.TOKEN.findall(text) if token], seed  # noqa: SLF001 - both ways must agree


@pytest.mark.slow
def test_mutated_text_is_read_or_refused_alike_however_it_is_cut(parse):
    def outcome(text, piece):
        try:
            return parse(text, piece)
        except Unreadable as error:
            return str(error)

    kinds = set()
    for seed in range(1000):
        text = bytearray(document(draw := random.Random(seed))[0].encode())
        for _ in range(draw.randint(1, 3)):
            at = draw.randrange(len(text))
            text[at : at + draw.randrange(3)] = draw.choices(b"{}[]()#_^\"\\;:'0 \n\xff\xef@", k=draw.randrange(3))
        whole = outcome(bytes(text), 4096)
        assert whole == outcome(bytes(text), 3), seed
        kinds.add(type(whole))
    assert kinds == {list, str}


@pytest.mark.parametrize("start", ["; comment\n" * 2000, "\n" * 9000, "#_{:old 1}\n", "#_[1]", "^{:a 1} ", "\ufeff"])
def test_a_history_is_recognised_after_any_preamble(start):
    result = run(start + EDN.replace(":time 10", ":error :node-didn't-answer"))
    assert f"lines {start.count(chr(10)) + 4}-" in result.stdout
    assert result.exit_code == 1


def operation(f, value):
    return "".join(f"{{:process 0 :type :{event_type} :f :{f} :value {value}}}\n" for event_type in ("invoke", "ok"))


REFUSED = {
    "1: the value is #{1 2}": operation("write", "#{1 2}") + operation("write", "#{3 4}") + operation("read", "#{1 2}"),
    "1: the value of a cas is #{1 2}": operation("cas", "#{1 2}"),
    "3: the value [1, 2] is a pair": operation("write", 5) + operation("write", "[1 2]") + operation("read", 5),
    '1: f is "txn": this is a history of transactions': operation("txn", "[[:r 1 nil] [:append 1 2]]"),
    '2: f is "read": this is a history of transactions': operation("read", "[[:r 1 nil]]"),
    '3: f is "transfer": this is a history of a bank': operation("read", "{0 5}") + operation("transfer", "{:to 1}"),
    "history of a set": operation("read", "#{}") + operation("add", 1),
    "history of a lock": operation("acquire", "nil"),
    "history of another model": operation("frobnicate", "nil"),
    "the field value appears twice": operation("write", "1 :value 2"),
    "found ], expected }": operation("write", "1]"),
    "nothing follows #_": operation("write", "1 #_"),
    "unknown escape": operation("write", r'"\q"'),
    "cannot read 1x": operation("write", "1x"),
    "a string is not closed": operation("write", 1) + '"',
    "3: found 7; expected an event": operation("write", 1) + "7",
    "1: is nested more than 256 levels": operation("write", "[" * 10**5),
    "1: invalid EDN: a number has more than 4,300 digits": operation("write", "9" * 4301),
    "more than 4,300 digits": operation("write", "0x" + "f" * 4000),
    "is nested more than 256 levels": lines(event(0, "invoke", "read", "?")).replace('"?"', "[" * 9999 + "]" * 9999)
    * 2,
    "1: a number has more": lines(event(0, "invoke", "write", "?")).replace('"?"', "9" * 4301) * 2,
    "1: value: the field appears twice": lines(event(0, "invoke", "read")).replace("}", ', "value": 1}') * 2,
}


@pytest.mark.parametrize("cause", REFUSED)
def test_a_refusal_is_one_line_and_nothing_else(cause):
    result = run(REFUSED[cause])
    assert (result.exit_code, result.stdout, result.stderr.count("\n")) == (2, "", 1)
    assert cause in result.stderr


def test_values_at_the_limits_are_accepted():
    value = f"{'9' * 4300} :deep {'#{[' * 127}{']}' * 127}"
    assert run(operation("write", value) + operation("read", value)).exit_code == 0


def test_an_endless_map_or_string_is_refused(parse, monkeypatch):
    monkeypatch.setattr(edn, "TOKEN_LIMIT", 100)
    monkeypatch.setattr(reading, "LINE_LIMIT", 1000)
    assert len(parse("{:a 1} " * 1000, 64)) == 1000
    for text, cause in ("{:a " + "[1] " * 999, "does not end within"), ('{:a "' + "x" * 9999, "is longer than"):
        with pytest.raises(Unreadable, match=cause):
            parse(text, 64)


@pytest.mark.slow
@pytest.mark.parametrize("fault", [None, 1, 3000, 7999])
def test_long_histories_keep_their_line_numbers_in_both_formats(fault):
    events = [event(0, kind, f, n) for n in range(2000) for f in ("write", "read") for kind in ("invoke", "ok")]
    if fault:
        events[fault]["type"] = "done"
    for text in lines(*events), re.sub(r'"(\w+)":?', r":\1", lines(*events)):
        report = json.loads(run(text, "--json").stdout)
        assert [problem["line"] for problem in report["unreadable"]] == ([fault + 1] if fault else [])
        assert [history["acknowledged"] for history in report["histories"]] == ([] if fault else [4000])
