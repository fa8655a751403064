"""Kernels compute the same as CPython on the same source, and source outside their language is refused."""

from pathlib import Path
from typing import Any

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hammer2_proofs.engines.explorer import compiler, machine
from hammer2_proofs.engines.explorer.machine import Machine
from hammer2_proofs.engines.explorer.machine_code import language
from hammer2_proofs.engines.explorer.machine_code.language import NotCompiled

SMALL = st.integers(-(2**20), 2**20)
WORD = 2**64

EXPRESSIONS = (
    "a + b * c - 7",
    "(a & b) | (c ^ a) & ~b",
    "a // 16 + b % 16",
    "a // 5 + b % 7 - c // 3",
    "a // -3 + b % -9",
    "(a << (b & 15)) + (c >> (a & 63)) + (b >> 2)",
    "max(a, b) - min(b, c)",
    "popcount(a & 1023) + popcount(b & 65535)",
    "int((a < b) < (b < c)) + 2 * int(a == b or not b != c) + 4 * int(a >= b and (b > c or a <= c))",
    "-a - -b",
)


def in_python(text: str) -> dict[str, Any]:
    """Run kernel source in CPython, ignoring its decorators and types."""
    names: dict[str, Any] = {name: name for name in ("values", "ints", "words", "links", "marks")}
    names |= {"entry": lambda function: function, "apart": lambda function: function}
    names |= {"popcount": int.bit_count, "u64": lambda x: x % WORD, "prefetch": lambda *_: None}
    exec(text, names)  # noqa: S102 - the text of a test
    return names


@pytest.fixture(scope="module")
def expressions() -> tuple[Machine, dict[str, Any]]:
    functions = [
        f"@entry\ndef f{n}(a: int, b: int, c: int) -> int:\n    return {expression}\n"
        for n, expression in enumerate(EXPRESSIONS)
    ]
    text = "\n".join(functions)
    return Machine(text, keep=False), in_python(text)


@pytest.mark.slow
@given(SMALL, SMALL, SMALL)
@settings(max_examples=300, deadline=None)
def test_expressions_match_python(expressions: tuple[Machine, dict[str, Any]], a: int, b: int, c: int) -> None:
    made, plain = expressions
    for number in range(len(EXPRESSIONS)):
        assert getattr(made, f"f{number}")(a, b, c) == plain[f"f{number}"](a, b, c), EXPRESSIONS[number]


WALK = """
def both(x: int, odd: bool) -> (int, bool):
    if x > 3 and odd:
        return x * 2, not odd
    elif x < -3:
        return -x, odd
    return x, x == 0

@apart
def clear(v: values, last: int):
    for i in range(1, last, 2):
        v[i] = 0

@entry
def walk(v: values, n: int, seen: ints, bits: marks, sums: words) -> int:
    total = 0
    for i in range(n):
        if v[i] == 7:
            continue
        x, flag = both(v[i], i % 2 == 1)
        bits[i] = flag
        if total > 50 and not flag:
            break
        total += x
        seen[i & 3] |= 1 << i
        sums[0] = (sums[0] ^ u64(x & 255)) * 11400714819323198485
    while total > 100 or total < -100:
        total = total // 2
    clear(v, n)
    return total
"""


@pytest.fixture(scope="module")
def walk() -> Machine:
    return Machine(WALK, keep=False)


@pytest.mark.slow
@given(st.lists(st.integers(-12, 12), min_size=1, max_size=20))
@settings(max_examples=300, deadline=None)
def test_loops_branches_and_vectors_match_python(walk: Machine, numbers: list[int]) -> None:
    kept = [numbers[:], [0] * 4, [0] * 20, [1]]
    given_back = in_python(WALK)["walk"](kept[0], len(numbers), *kept[1:])
    types = (np.int16, np.int64, np.uint8, np.uint64)
    vectors = [
        np.array(start, dtype=kind) for start, kind in zip((numbers, [0] * 4, [0] * 20, [1]), types, strict=True)
    ]
    assert walk.walk(vectors[0], len(numbers), *vectors[1:]) == given_back
    assert [vector.tolist() for vector in vectors[:3]] == [*kept[:2], [int(bit) for bit in kept[2]]]
    assert int(vectors[3][0]) == kept[3][0] % WORD


def test_false_assertion_returns_zero_and_the_first_one_is_kept() -> None:
    text = """@entry
def square(_failed: ints, x: int) -> int:
    assert x > 0, 4
    assert fits(x * x), 5
    return x * x
"""
    made = Machine(text, keep=False)
    failed = np.array([-1], dtype=np.int64)
    for number, result, noted in ((3, 9, -1), (2**32 + 1, 0, 5), (-3, 0, 5)):
        assert (made.square(failed, number), failed[0]) == (result, noted)


@pytest.mark.slow
@pytest.mark.parametrize("instructions", sorted({False, language.MOVES_BITS}))
@pytest.mark.parametrize("mask", [0, 1, 1 << 63, 0x003F_003F_0001_0003, 2**64 - 1])
def test_bits_in_a_mask_are_gathered_and_spread(mask: int, instructions: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(language, "MOVES_BITS", instructions)
    compiler.compiled.cache_clear()
    made = Machine(
        f"@entry\ndef gathered(x: u64) -> u64:\n    return gather(x, {mask})\n"
        f"@entry\ndef spread_out(x: u64) -> u64:\n    return spread(x, {mask})\n",
        keep=False,
    )
    places = [place for place in range(64) if mask >> place & 1]
    for x in (0, 2**64 - 1, 0x0123_4567_89AB_CDEF, 0xFEDC_BA98_7654_3210):
        assert made.gathered(x) % WORD == sum((x >> place & 1) << low for low, place in enumerate(places))
        assert made.spread_out(x) % WORD == sum((x >> low & 1) << place for low, place in enumerate(places))


@pytest.mark.parametrize(
    ("body", "why"),
    [
        ("x = y", "an unknown name"),
        ("return x > 1", "bool where int is wanted"),
        ("if x:\n        pass\n    return x", "int where bool is wanted"),
        ("if x > 1:\n        return 1", "it ends without a result"),
        ("return g(x)", "a call of nothing that came before"),
        ("return u64(x) + x", "u64 and int"),
        ("return v[0] + both(v, v)", "a vector given twice"),
        ("for i in range(0, 9, x):\n        pass\n    return x", "a step is a number in the text"),
        ("return x ** 2", "Pow is outside the language"),
        ("del x\n    return 1", "Delete is outside the language"),
        ("return max(x, 1, key=x)", "Call.keywords is outside the language"),
        ("return int(0 < x < 9 // x)", "an expression outside the language"),
        ("for i in range(0, 9, 2, 1):\n        pass\n    return x", "a statement outside the language"),
    ],
)
def test_code_outside_the_language_is_refused(body: str, why: str) -> None:
    text = "def both(v: values, w: values) -> int:\n    return v[0] + w[0]\n"
    with pytest.raises(NotCompiled, match=why):
        compiler.compiled(text + f"def f(x: int, v: values) -> int:\n    {body}\n")


def test_atomic_operations_return_the_old_value_and_claim_only_empty_elements() -> None:
    text = """@shared
@entry
def f(v: links, w: words) -> int:
    release(v, 0, int(fetch_add(w, 0, 5)))
    return acquire(v, 3) + int(claim(v, 1, 8)) + 2 * int(claim(v, 2, 9))
"""
    v, w = np.array([0, 1, 0, 2**31], dtype=np.uint32), np.array([7], dtype=np.uint64)
    assert Machine(text, keep=False).f(v, w) == 2**31 + 2
    assert (v.tolist(), w.tolist()) == ([7, 1, 9, 2**31], [12])
    with pytest.raises(NotCompiled, match="an atomic operation needs @shared"):
        compiler.compiled(text.removeprefix("@shared\n"))


def test_entry_point_with_a_bool_parameter_is_refused() -> None:
    with pytest.raises(NotCompiled, match="no bools"):
        compiler.compiled("@entry\ndef f(x: bool) -> int:\n    return 1\n")


def test_cache_key_covers_the_source_and_the_compiler(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HAMMER2_CACHE", str(tmp_path))
    text = "@entry\ndef f(x: int) -> int:\n    return x + 1\n"
    assert Machine(text).f(1) == 2
    assert Machine(text.replace("1", "2")).f(1) == 3
    assert len(list(tmp_path.glob("explorer/*.o"))) == 2
    monkeypatch.setattr(machine, "_stamp", lambda: "another compiler")
    assert Machine(text).f(1) == 2
    assert len(list(tmp_path.glob("explorer/*.o"))) == 3
