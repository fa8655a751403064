"""Generate the source of a model's kernels: unpack, act, check, normalize, pack and insert.

Machine code is cached under the hash of this source, which contains everything that the code depends on. Sizes, bounds
and switches are constants in it, so disabled code costs nothing to compile or run.

A *kernel* is a function of the search, in the typed subset of Python that ``machine_code.language`` defines. In the
kernels, ``m`` is the setup, ``s`` the unpacked state and ``me`` its number. ``w`` holds its unpacked successors, and
``rows`` the packed ones. ``store`` has all known states, and ``table`` is their hash table. A *key* is one packed
record, such as a node. Sorting the keys of interchangeable records (``alike``) makes symmetric states equal.
"""

import threading
from collections.abc import Iterator
from itertools import groupby, pairwise
from math import prod
from typing import TYPE_CHECKING, Any

from hammer2_models.transition_system import Action, Model
from hammer2_proofs.engines.explorer.layout import WORD_BITS, Key, Layout, alike_keys
from hammer2_proofs.engines.explorer.translate import Translator

if TYPE_CHECKING:
    from hammer2_proofs.engines.explorer.machine import Machine


# The initial value and the two multipliers of the hash.
SEED = 0x9E3779B97F4A7C15
FIRST = 0xD6E8FEB86659FD93
SECOND = 0xC2B2AE3D27D4EB4F
WORD = 2**64 - 1
SIGNS = 0x8000_8000_8000_8000
"""The sign bits of the four 16-bit values in a word."""

# The layout of a worker's log. It is one vector because each argument of a kernel costs time.
LOG_OVERFLOW, LOG_CULPRIT, LOG_OUTSIDE = 0, 1, 2
"""The state and action of a field overflow; the number of successors beyond the bounds."""
LOG_FAILED = 3
"""The number of the first false assertion in the model's functions."""
LOG_STEPS = 4
"""For each step invariant, the first state from which a step violates it."""
LOG_ROWS = 36
"""For each successor, the action and its index in the fair domain."""
MAX_STEP_INVARIANTS = LOG_ROWS - LOG_STEPS

MAX_CLAIMS = 256
"""Table entries that a thread claims before it publishes them."""

FIRST_ARGUMENTS = f"log[{LOG_FAILED}:], m"
"""What the search passes to a function of the model, before the state."""
ACT_PARAMETERS = "m: ints, s: values, w: values, rows: words, log: ints, symmetry: int, me: int"


def mix(words: tuple[int, ...]) -> int:
    """Hash a packed state to 64 bits, as the kernels do."""
    h = SEED
    for word in words:
        h = (h ^ word) * FIRST & WORD
        h ^= h >> 32
    h = h * SECOND & WORD
    return h ^ h >> 29


def owner_of(h: int, workers: int) -> int:
    """Return the partition of a hash. It uses bits that the table uses neither for the position nor for the tag."""
    return (h >> 32 & 0xFFFF) * workers >> 16


def vector_size(layout: Layout) -> int:
    """Return the length of an unpacked state, padded to whole SIMD registers."""
    return -(-layout.slots // 16) * 16


def recent_size(layout: Layout) -> int:
    """Return the number of states in the filter of recent successors: a power of two that fits a core's cache."""
    return 2**15 >> (layout.words - 1).bit_length()


def parts_of(key: Key) -> Iterator[tuple[int, int, int]]:
    """Yield the parts of a key per group of four values: the group, the mask of its bits, and its first bit."""
    for four, group in groupby(key.fields, lambda field: field.slot // 4):
        fields = list(group)
        yield four, sum(2**field.bits - 1 << 16 * (field.slot % 4) for field in fields), fields[0].shift


def pack_text(layout: Layout, alike: tuple[tuple[int, ...], ...]) -> str:
    """Return the kernel that packs a flat vector, four values at a time, and sorts symmetric keys on request.

    That kernel returns False if a field is out of range.
    """
    lines = ["def pack(s: words, symmetry: int, out: words, at: int) -> bool:", f"    good = u64({SIGNS})"]
    highs = [field.high for key in layout.keys for field in key.fields]
    for four in range(-(-layout.slots // 4)):
        # Subtracting a value from its limit plus the sign bit keeps that bit exactly if the value is in range.
        limits = SIGNS + sum(high << 16 * place for place, high in enumerate(highs[4 * four : 4 * four + 4]))
        lines.append(f"    x{four} = s[{four}]")
        lines.append(f"    good &= ({limits} - x{four}) & ~x{four}")
    for number, key in enumerate(layout.keys):
        parts = [f"gather(x{four}, {mask}) << {shift}" for four, mask, shift in parts_of(key)]
        lines.append(f"    k{number} = int({' | '.join(parts)})")
    if any(len(group) > 1 for group in alike):
        lines.append("    if symmetry != 0:")
        for group in alike:
            for end in range(len(group), 1, -1):
                for one, other in pairwise(group[:end]):
                    lines.append(f"        k{one}, k{other} = min(k{one}, k{other}), max(k{one}, k{other})")
    words: list[list[str]] = [[] for _ in range(layout.words)]
    for number, key in enumerate(layout.keys):
        lines.append(f"    u{number} = u64(k{number})")
        word, shift = divmod(key.offset, WORD_BITS)
        words[word].append(f"u{number} << {shift}" if shift else f"u{number}")
        if shift + key.bits > WORD_BITS:
            words[word + 1].append(f"u{number} >> {WORD_BITS - shift}")
    for word, parts in enumerate(words):
        lines.append(f"    out[at + {word}] = {' | '.join(f'({part})' for part in parts)}")
    lines.append(f"    return good == {SIGNS}")
    return "\n".join(lines)


def unpack_text(layout: Layout) -> str:
    """Return the kernel that unpacks words into a flat vector, four values at a time."""
    lines = ["def unpack(store: words, at: int, s: words):"]
    lines.extend(f"    w{word} = store[at + {word}]" for word in range(layout.words))
    fours: list[list[str]] = [[] for _ in range(-(-layout.slots // 4))]
    for number, key in enumerate(layout.keys):
        word, shift = divmod(key.offset, WORD_BITS)
        text = f"w{word} >> {shift}" if shift else f"w{word}"
        if shift + key.bits > WORD_BITS:
            text = f"({text}) | (w{word + 1} << {WORD_BITS - shift})"
        lines.append(f"    k{number} = {text}")
        for four, mask, shift in parts_of(key):
            fours[four].append(f"spread(k{number} >> {shift}, {mask})")
    lines.extend(f"    s[{four}] = {' | '.join(parts)}" for four, parts in enumerate(fours))
    return "\n".join(lines)


def hash_text(words: int) -> str:
    """Return the kernel that computes ``mix``."""
    lines = ["def mix(store: words, at: int) -> u64:", f"    h = u64({SEED})"]
    for word in range(words):
        lines.append(f"    h = (h ^ store[at + {word}]) * {FIRST}")
        lines.append("    h ^= h >> 32")
    lines += [f"    h *= {SECOND}", "    return h ^ (h >> 29)"]
    return "\n".join(lines)


def _copy(target: str, at: str, source: str, row: str, words: int) -> str:
    return "; ".join(f"{target}[{at} * {words} + {x}] = {source}[{row} * {words} + {x}]" for x in range(words))


def _difference(one: str, at: str, other: str, row: str, words: int) -> str:
    return " | ".join(f"({one}[{at} * {words} + {x}] ^ {other}[{row} * {words} + {x}])" for x in range(words))


def table_text(words: int) -> str:
    """Return the kernels of the hash table, which any number of threads may run at once.

    An entry is a state's index + 1, with bits of its hash above that. A thread first claims an empty entry, with an
    index of all ones, then stores the state, and then publishes the index. It takes the indices for many claims at
    once, so that the threads share few cache lines.
    """
    return f'''@shared
def probe(table: links, mask: int, store: words, out: words, j: int, h: u64) -> (int, int):
    """Return the position and index + 1 of a state's entry: 0 if it is empty, mask if it may be the state's claim."""
    tag = int(h >> 32) & ~mask
    at = int(h) & mask
    entry = acquire(table, at)
    while entry != 0:
        old = (entry ^ tag) - 1
        if old < mask and (old == mask - 1 or ({_difference("store", "old", "out", "j", words)}) == 0):
            break
        at = (at + 1) & mask
        entry = acquire(table, at)
    return at, entry & mask


@shared
@entry
def insert(table: links, size: int, store: words, parents: links, known: ints, out: words, hashes: words,
           sources: links, many: int, total: words):
    """Insert the new states, count them in known[0], and add them to the set's hash in total[0]."""
    mask = size - 1
    added = u64(0)
    for j in range(many):
        hashes[j] = mix(out, j * {words})
    j = 0
    while j < many:
        claims = 0
        while j < many and claims < {MAX_CLAIMS}:
            if j + 48 < many:
                prefetch(table, int(hashes[j + 48]) & mask)
                ahead = (acquire(table, int(hashes[j + 16]) & mask) ^ int(hashes[j + 16] >> 32) & ~mask) - 1
                prefetch(store, ahead * int(u64(ahead) < u64(mask - 1)) * {words})
            h = hashes[j]
            at, index = probe(table, mask, store, out, j, h)
            if index == mask:
                break  # to publish before looking again, so that no two threads wait for each other
            if index != 0:
                j += 1
            elif claim(table, at, int(h >> 32) | mask):
                hashes[claims] = u64(at << 32 | j)  # the hashes up to j are no longer needed
                claims += 1
                j += 1
                z = (h ^ {SEED}) * {FIRST}
                added += z ^ (z >> 31)
        if claims > 0:
            index = fetch_add(known, 0, claims)
            for k in range(claims):
                at, row = int(hashes[k] >> 32), int(hashes[k] & {2**32 - 1})
                {_copy("store", "index", "out", "row", words)}
                parents[index] = sources[row]
                index += 1
                release(table, at, acquire(table, at) & ~mask | index)
    fetch_add(total, 0, added)


@shared
@entry
def refill(table: links, size: int, store: words, first: int, last: int):
    """Enter the known states first..last into a new table."""
    mask = size - 1
    for j in range(first, last):
        if j + 32 < last:
            prefetch(table, int(mix(store, (j + 32) * {words})) & mask)
        h = mix(store, j * {words})
        at = int(h) & mask
        while acquire(table, at) != 0 or not claim(table, at, int(h >> 32) & ~mask | j + 1):
            at = (at + 1) & mask


@entry
def route(rows: words, sources: links, many: int, workers: int, owners: ints, out: words, parents: links, ends: ints):
    """Sort states by owner, as owner_of computes it, and note where each owner's part ends."""
    for owner in range(workers):
        ends[owner] = 0
    for j in range(many):
        owners[j] = int(mix(rows, j * {words}) >> 32 & 65535) * workers >> 16
        ends[owners[j]] += 1
    at = 0
    for owner in range(workers):
        at += ends[owner]
        ends[owner] = at - ends[owner]
    for j in range(many):
        at = ends[owners[j]]
        ends[owners[j]] = at + 1
        {_copy("out", "at", "rows", "j", words)}
        parents[at] = sources[j]'''


class Kernels:
    """The generated kernels of one model."""

    def __init__(self, model: Model[Any, Any]) -> None:
        self.layout = Layout(model)
        self.alike = alike_keys(model, self.layout)
        self.instances = sum(prod(model.sizes[domain] for domain in action.over) for action in model.actions)
        """The number of actions with all their indices, and so the most successors of one state."""
        self._model = model
        self._machine: Machine | None = None
        self._unoptimised: Machine | None = None
        self._loading = threading.Lock()
        self._failures: list[Exception] = []
        self._steps = Translator(model, self.layout, "f_", self._failures)
        self._predicates = Translator(model, self.layout, "s_", failures=self._failures)
        words = self.layout.words
        own = [
            pack_text(self.layout, self.alike),
            unpack_text(self.layout),
            hash_text(words),
            table_text(words),
            self._reset(),
            *(self._act(number, action) for number, action in enumerate(model.actions)),
            self._check_state(),
            self._successors(),
            self._expand(),
            self._edges(),
        ]
        self.text = "\n\n\n".join([*self._steps.texts, *self._predicates.texts, *own])

    def raise_failure(self, number: int) -> None:
        """Raise the error of the false assertion that a log has at LOG_FAILED, if there is one."""
        if number >= 0:
            raise self._failures[number]

    def load(self) -> "Machine":
        """Return the optimised machine code."""
        from hammer2_proofs.engines.explorer.machine import Machine  # noqa: PLC0415 - llvmlite is optional

        with self._loading:
            self._machine = self._machine or Machine(self.text)
        return self._machine

    def begin(self) -> "Machine":
        """Return the optimised code if it exists, else unoptimised code, which compiles faster."""
        from hammer2_proofs.engines.explorer.machine import Machine, cache_path  # noqa: PLC0415 - llvmlite is optional

        if self._machine is not None or cache_path(self.text).exists():
            return self.load()
        self._unoptimised = self._unoptimised or Machine(self.text, level=0)
        return self._unoptimised

    def _reset(self) -> str:
        return f"""def reset(s: values, w: values):
    for x in range({vector_size(self.layout)}):
        w[x] = s[x]"""

    def _act(self, number: int, action: Action[Any, Any]) -> str:
        """Return the kernel that applies an action at every index, and writes each successor to its own vector."""
        step = self._steps.entry(action.step, "state", *(int for _ in action.over))
        lines = ["@apart", f"def act{number}({ACT_PARAMETERS}, n: int) -> int:"]
        pad = "    "
        after = f"w[n * {vector_size(self.layout)}:]"
        names: list[str] = []
        for domain in action.over:
            names.append(f"i{len(names)}")
            lines.append(f"{pad}for {names[-1]} in range({self._model.sizes[domain]}):")
            pad += "    "
        lines.append(f"{pad}if {step}({FIRST_ARGUMENTS}, {after}{''.join(f', {name}' for name in names)}):")
        inner = pad + "    "
        for index, invariant in enumerate(self._model.step_invariants):
            if invariant.covers(action.name):
                holds = self._predicates.entry(invariant.holds, "bool", self.layout.state_class)
                lines.append(f"{inner}if log[{LOG_STEPS + index}] < 0 and not {holds}({FIRST_ARGUMENTS}, s, {after}):")
                lines.append(f"{inner}    log[{LOG_STEPS + index}] = me")
        lane = f"i{action.over.index(action.fair_over)}" if action.fair_over else "0"
        lines += [
            f"{inner}log[{LOG_ROWS} + 2 * n] = {number}",
            f"{inner}log[{LOG_ROWS + 1} + 2 * n] = {lane}",
            f"{inner}n += 1",
            f"{inner}reset(s, {after})",
        ]
        return "\n".join([*lines, "    return n"])

    def _check_state(self) -> str:
        """Return the kernel that checks the invariants and witnesses of one state."""
        lines = ["def judge(m: ints, s: values, log: ints, broken: ints, reached: ints, me: int):"]
        for array, predicates, negation in (
            ("broken", self._model.invariants, "not "),
            ("reached", self._model.witnesses, ""),
        ):
            for number, function in enumerate(predicates):
                name = self._predicates.entry(function, "bool")
                lines.append(f"    if {array}[{number}] < 0 and {negation}{name}({FIRST_ARGUMENTS}, s):")
                lines.append(f"        {array}[{number}] = me")
        return "\n".join([*lines, "    return"])

    def _successors(self) -> str:
        """Return the function that packs all successors of a state into rows, and returns their number.

        Packing comes after all actions: reading a word right after writing part of it would stall the processor.
        """
        acts = (f"n = act{index}(m, s, w, rows, log, symmetry, me, n)" for index in range(len(self._model.actions)))
        after = f"w[j * {vector_size(self.layout)}:]"
        normalize = self._model.normalize
        within_bounds = "True"
        if normalize is not None:
            within_bounds = f"{self._predicates.entry(normalize, 'state')}({FIRST_ARGUMENTS}, {after})"
        return f"""def successors({ACT_PARAMETERS}) -> int:
    reset(s, w)
    n = 0
    {"; ".join(acts)}
    kept = 0
    for j in range(n):
        if not {within_bounds}:
            log[{LOG_OUTSIDE}] += 1
            continue
        if not pack({after}, symmetry, rows, kept * {self.layout.words}) and log[{LOG_OVERFLOW}] < 0:
            log[{LOG_OVERFLOW}] = me
            log[{LOG_CULPRIT}] = log[{LOG_ROWS} + 2 * j]
        log[{LOG_ROWS} + 2 * kept] = log[{LOG_ROWS} + 2 * j]
        log[{LOG_ROWS + 1} + 2 * kept] = log[{LOG_ROWS + 1} + 2 * j]
        kept += 1
    return kept"""

    def _expand(self) -> str:
        words = self.layout.words
        return f'''@entry
def expand(m: ints, store: words, first: int, last: int, stride: int, worker: int, symmetry: int, limit: int,
           s: values, w: values, rows: words, log: ints, recent: words, outs: words, sources: links, filled: ints,
           counts: ints, broken: ints, reached: ints) -> int:
    """Expand the states first..last until the buffer is full. Return the first one left."""
    at = 0
    for k in range(first, last):
        if at + {self.instances} > limit:
            last = k
            break
        unpack(store, k * {words}, s)
        me = k * stride + worker
        judge(m, s, log, broken, reached, me)
        n = successors(m, s, w, rows, log, symmetry, me)
        for j in range(n):
            counts[log[{LOG_ROWS} + 2 * j]] += 1
            # Most duplicates are recent ones. They are dropped here, compared in full and without a branch.
            place = int(mix(rows, j * {words})) & {recent_size(self.layout) - 1}
            {_copy("outs", "at", "rows", "j", words)}
            sources[at] = k
            at += int(({_difference("recent", "place", "rows", "j", words)}) != 0)
            {_copy("recent", "place", "rows", "j", words)}
    filled[0] = at
    return last'''

    def _edges(self) -> str:
        """Return the kernel that records the graph of fault-free actions, for the liveness check."""
        words = self.layout.words
        goal = "False"
        if self._model.goal is not None:
            goal = f"{self._predicates.entry(self._model.goal, 'bool')}({FIRST_ARGUMENTS}, s)"
        return f'''@entry
def edges(m: ints, table: links, size: int, store: words, first: int, last: int, symmetry: int, s: values, w: values,
          rows: words, log: ints, starts: ints, targets: links, labels: marks, label_of: ints, goals: marks,
          room: int) -> int:
    """Record the edges of the states first..last until the arrays are full. Return the first one left."""
    at = starts[first]
    for k in range(first, last):
        if at + {self.instances} > room:
            return k
        unpack(store, k * {words}, s)
        goals[k] = {goal}
        n = successors(m, s, w, rows, log, symmetry, 0)
        for j in range(n):
            label = label_of[log[{LOG_ROWS} + 2 * j]]
            if label == -2:
                continue
            _, target = probe(table, size - 1, store, rows, j, mix(rows, j * {words}))
            if target > 0:
                targets[at] = target - 1
                if label >= 0:
                    labels[at] = label + log[{LOG_ROWS + 1} + 2 * j]
                else:
                    labels[at] = 255
                at += 1
        starts[k + 1] = at
    return last'''
