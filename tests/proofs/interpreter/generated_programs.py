"""Seeded programs with mutation, aliasing, iterators and early exits, and their comparison with CPython."""

import random
import re
from collections import Counter
from functools import partial

import z3

from hammer2_proofs.interpreter.circuit import TRUE, Model, scope, term
from hammer2_proofs.interpreter.interpreter import Interpreter
from hammer2_proofs.interpreter.runs import Unsupported
from hammer2_proofs.interpreter.unknowns import Unknowns
from hammer2_proofs.interpreter.values import (
    Bytes,
    Collection,
    concrete,
    is_object,
    kind_of,
    new_set,
    options,
)

PRELUDE = """
from dataclasses import dataclass, field, replace
from typing import NamedTuple

TABLE, FROZEN = {0: 2, 1: 8, 8: 0}, frozenset({1, 8})

@dataclass(eq=False)
class Box:
    number: int = 0
    slots: set = field(default_factory=set)

    def bump(self, by=1):
        self.number += by
        return self.number

class Pair(NamedTuple):
    low: int
    high: int = 1

def grow(items, item):
    items.append(item)
    return len(items)

def first_above(bound, *items):
    for item in items:
        if item > bound:
            return item
    return -1

def program(a, b, n, w, s, t, l, k, d, o, q, y):
    c = i = 0
"""
ENDING = "    return a, b, c, n, w, s, t, l, k, d, o, q, y\n"

# A capital letter in angle brackets is a rule: Int, Condition, Set, List, Dictionary, Object, Range of a loop, Block.
# The choices of each rule begin with those that end the recursion, up to the first "||".
GRAMMAR = {
    "V": """a ; b ; c ; i""",
    "I": """a ; b ; c ; i ; a ; b ; 0 ; 1 ; 2 ; -1 ; 8 ; n ; o.number || <I> + <I> ; <I> - <I> ; <I> * 2 ; <I> // 2
        ; <I> % 3 ; (<I> & 5) ; (<I> | 2) ; (<I> ^ 3) ; (<I> & -2) ; (<I> >> 1) ; (<I> << 1) ; (~<I>) ; (-<I>)
        ; (w & 6) ; (w | a) ; (~w >> 1) ; abs(<I>) ; int(<C>) ; len(<S>) ; len(<L>) ; len(<D>) ; <L>[<I>] ; <L>[-1]
        ; <D>[<I>] ; <D>.get(<I>, <I>) ; TABLE.get(<I>, 1) ; y[<I>] ; (<I> if <C> else <I>) ; (<I> or <I>)
        ; (<I> and <I>) ; (c := <I>) ; <O>.bump() ; <O>.bump(by=<I>) ; grow(<L>, <I>) ; <L>.pop() ; <L>.pop(0)
        ; <L>.count(<I>) ; min(<I>, <I>) ; max(<R>, default=<I>) ; min(<R>)
        ; max(<R>, key=lambda i: <I>, default=0) ; min((<I> for i in <R>), default=<I>) ; sum(<I> for i in <R>)
        ; sum(<R>, <I>) ; next((<I> for i in <R> if <C>), <I>) ; first_above(<I>, *<L>) ; Pair(<I>).high
        ; Pair(<I>, <I>)._replace(high=<I>)[<I>] ; <D>.setdefault(<I>, <I>) ; <O>.number ; (<I>, <I>, 2)[<I>]""",
    "C": """a ; b < a ; i == b ; n > 1 ; w & 1 ; s ; l ; o is q || <I> < <I> ; <I> == <I> ; <I> >= <I> ; <I> != <I>
        ; <I> <= <I> < <I> ; <I> in <S> ; <I> not in <L> ; <I> in <D> ; <I> in range(<I>) ; <S> <= <S> ; <S> > <S>
        ; <S> == <S> ; <L> == <L> ; <L> is <L> ; <S> is <S> ; (not <C>) ; (<C> and <C>) ; (<C> or <C>)
        ; any(<C> for i in <R>) ; all(<C> for i in <R> if <C>) ; any(<L>) ; <S>.isdisjoint(<L>) ; <S>.issubset(<L>)
        ; <S>.issuperset(<S>) ; (<I>, <I>) < (<I>, <I>) ; tuple(<L>) <= (<I>, <I>) ; y[:2] < bytes(y[1:])
        ; <D>.values() ; <D>.get(<I>) is None""",
    "S": """s ; t ; o.slots || {<I>, <I>} ; set(<R>) ; (<S> | <S>) ; (<S> & <S>) ; (<S> - <S>) ; (<S> ^ <S>)
        ; (<S> - FROZEN) ; {<I> for i in <R> if <C>} ; {i + j for i in <R> for j in <R>} ; <S>.copy()
        ; <S>.union(<L>, <S>) ; <S>.intersection(<L>) ; <S>.difference(<I> for i in <R>) ; (<S> if <C> else <S>)
        ; (<S> or <S>) ; <O>.slots""",
    "L": """l ; k || [<I>, <I>] ; [] ; list(<R>) ; sorted(<R>) ; sorted(<R>, key=lambda i: <I>)
        ; sorted(<L>, reverse=True) ; [<I> for i in <R> if <C>] ; [c for i in <R> if (c := <I>)] ; (<L> + <L>)
        ; ([<I>] * 2) ; <L>[1:] ; <L>[:<I>] ; <L>[::-1] ; [*<R>, <I>] ; <L>.copy() ; (<L> if <C> else <L>)
        ; [i * j for i, j in enumerate(<R>, 1)] ; [i - j for i, j in zip(<R>, <R>)]
        ; [i + j for i, j in <D>.items()]""",
    "D": """d || {<I>: <I>, <I>: <I>} ; {<I>: <I> for i in <R>} ; dict(<D>) ; dict(enumerate(<L>))
        ; (<D> if <C> else {})""",
    "O": """o ; q || Box(<I>) ; Box(slots=<S>) ; (<O> if <C> else <O>) ; replace(<O>, number=<I>)""",
    "R": """l ; k ; l ; k ; sorted(s) ; range(3) ; t || <L> ; <L> ; <S> ; sorted(<S>) ; <D> ; <D>.values()
        ; reversed(<L>) ; range(<I>) ; (<I>, <I>) ; FROZEN ; y""",
    "B": """<V> = <I> ; <V> += <I> ; c |= <I> ; n = <I> ; a, b = <I>, <I> ; a, c = <L> ; s = <S> ; t = <S>
        ; l = <L> ; k = l = <L> ; d = <D> ; o = <O> ; s |= <S> ; t -= <S> ; s &= <S> ; t ^= <S> ; <O>.slots |= <S>
        ; l += <R> ; <S>.add(<I>) ; t.add(i) ; <S>.discard(<I>) ; <S>.remove(<I>) ; <S>.update(<I> for i in <R>)
        ; <S>.clear() ; <L>.append(<I>) ; <L>.extend(<I> for i in <R>) ; <L>.sort() ; <L>.clear() ; <L>[<I>] = <I>
        ; <L>[0] += <I> ; <D>[<I>] = <I> ; d[a] = b ; <D>.clear() ; <O>.number = <I> ; <O>.number += <I>
        ; <O>.slots = <S> ; a = l[a] = <I> ; y[<I>] = <I> ; y[:2] = y[1:] ; y = bytearray(y) ; w ^= <I> & 3
        ; assert <C> ; <X> ; <X> || if <C>:<N> ; if <C>:<N> ; if <C>:<N>else:<N> ; for i in <R>:<M>
        ; for i in <R>:<M> ; for i in <R>:<M>else:<N> ; for a, i in enumerate(<R>):<M> ; for i in <S>:<M> ; <W>
        ; match <I>:<K>""",
}
ELEMENTS = (0, 1, 2, 8, 9)
"""CPython does not keep these in ascending order."""


def text_of(rng, rule, depth, is_in_loop=False):
    def part(found):
        name = found[1]
        if name == "X":
            exits = ["return <I>", "return True", *["break", "continue"] * 2 * is_in_loop]
            return expand(f"if <C>: {rng.choice(exits)}")
        if name == "W":
            return expand(f"turn{depth} = 0\nwhile (turn{depth} := turn{depth} + 1) < 3 and <C>:<M>")
        if name == "K":
            cases = (f"case {pattern}:<N>" for pattern in ("0 | 8", "b if <C>", "_"))
            return indented(expand("".join(cases)))
        if name in "NM":
            lines = [text_of(rng, "B", depth - 1, is_in_loop or name == "M") for _ in range(rng.randint(1, 2))]
            return indented("\n".join(lines))
        inner = text_of(rng, name, rng.choice((0, 0, 1, 1, 2)) if rule == "B" else depth - 1)
        return f"({inner})" if name in "IC" and " " in inner else inner

    expand = partial(re.sub, "<([A-Z])>", part)
    simple, _, nested = GRAMMAR[rule].partition("||")
    choices = nested if nested and depth > 0 and rng.random() < (0.5 if rule == "B" else 0.8) else simple
    return expand(rng.choice(choices.split(";")).strip())


def indented(text):
    return "".join(f"\n    {line}" for line in text.splitlines() if line) + "\n"


def source_of(seed):
    """Return a program that CPython can compile, which it cannot with a walrus in some places."""
    rng = random.Random(seed)
    while True:
        source = PRELUDE + indented("\n".join(text_of(rng, "B", 2) for _ in range(rng.randint(1, 3)))) + ENDING
        try:
            compile(source, "program", "exec")
        except SyntaxError:
            continue
        return source


def any_arguments(unknowns, box):
    def small():
        return unknowns.one_of(0, 1, 2)

    def slots():
        return new_set({element: unknowns.bit() for element in ELEMENTS})

    sets, lists = (slots(), slots()), [unknowns.beginning([small(), unknowns.number(), 8]) for _ in range(2)]
    boxes = box(small(), unknowns.one_of(*sets)), box(1, slots())
    table = Collection([(unknowns.bit(), key) for key in (1, 0)], dict, [small(), 2])
    numbers = small(), unknowns.one_of(-1, 1, 8), unknowns.number(), unknowns.word(3)
    pairs = [(pair[0], unknowns.one_of(*pair)) for pair in (sets, lists, boxes)]
    return (*numbers, *pairs[0], *pairs[1], table, *pairs[2], Bytes([small(), 7, small()], bytearray))


def any_model(rng, unknowns):
    model = z3.Model()
    for bit in unknowns.bits:
        model.update_value(term(bit), z3.BoolVal(rng.random() < 0.6))
    for number in unknowns.numbers:
        model.update_value(number.term, z3.IntVal(rng.choice([-3, 0, 1, 2, 8, 300])))
    return Model(partial(model.eval, model_completion=True))


def picture(value, seen):
    """Show a value with its classes, its order and its sharing."""
    if isinstance(value, (list, set, dict, bytearray)) or is_object(value):
        if id(value) in seen:
            return "shared", seen[id(value)]
        seen[id(value)] = len(seen)
    content = vars(value) if is_object(value) else value
    if isinstance(content, (set, frozenset, dict)):
        content = [*content.items()] if isinstance(content, dict) else sorted(content)
    if isinstance(content, (list, tuple)):
        return type(value).__name__, [picture(each, seen) for each in content]
    return repr(value)


def observe_the_order(interpreter, value):
    for when, leaf in options(value):
        if isinstance(leaf, tuple):
            for item in leaf:
                interpreter.under(when, observe_the_order, interpreter, item)
        elif kind_of(leaf) in (list, dict) and not leaf.is_ordered:
            interpreter.under(when, interpreter.sequence, leaf)


def compare_with_cpython(seed, folder, models=12):
    """Return how many runs of a program were refused, failed and returned. Raises AssertionError at a mismatch."""
    file = folder / f"program{seed}.py"
    file.write_text(source := source_of(seed))
    module = {"__name__": __name__}
    exec(compile(source, file, "exec"), module)  # noqa: S102 - our own text
    rng, outcomes = random.Random(seed), Counter()
    with scope():
        unknowns, interpreter = Unknowns(), Interpreter({})
        before, after = (any_arguments(each, module["Box"]) for each in (Unknowns(), unknowns))
        results = [
            (result, after) for _, result in interpreter.under(TRUE, interpreter.call, module["program"], *after)
        ]
        observe_the_order(interpreter, tuple(results))
        for _ in range(models):
            model = any_model(rng, unknowns)
            failing = next((each for each in interpreter.failures if model.holds(each.when)), None)
            if isinstance(failing, Unsupported):
                outcomes["refused"] += 1
                continue
            arguments = concrete(before, model, {})
            context = f"seed {seed}:\n{source.removeprefix(PRELUDE)}\n{arguments}\n{failing}"
            try:
                expected = picture((module["program"](*arguments), arguments), {})
            except ArithmeticError, AssertionError, LookupError, TypeError, ValueError:
                expected = None
            found = None if failing else picture(concrete(results[0], model, {}), {})
            assert found == expected, f"{context}\n{found}\n{expected}"
            outcomes["failed" if failing else "returned"] += 1
    return outcomes
