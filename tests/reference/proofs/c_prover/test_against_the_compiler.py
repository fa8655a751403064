"""The translator gives the same answers as the C compiler, on concrete and on symbolic inputs."""

import re
import subprocess
from functools import partial
from random import Random

import pytest
import z3

from hammer2_models.upstream.vote.calls import Call, Chain, Result, Slot
from hammer2_models.upstream.vote.constants import MASTER, TOP
from hammer2_models.upstream.vote.repairs import UPSTREAM
from hammer2_proofs.c_prover.calling import Function
from hammer2_proofs.c_prover.claims import Standard
from hammer2_proofs.c_prover.proof import Proof
from hammer2_proofs.smt.obligations import Status
from hammer2_proofs.smt.values import Bits, Optional, concrete, concrete_truth, disjunction
from hammer2_proofs.upstream.vote.cases import random_call
from hammer2_proofs.upstream.vote.evaluation import answer
from hammer2_proofs.upstream.vote.obligations import any_call
from tests.support.c_kit import EXAMPLE, SIGNATURE, as_check, write_port
from tests.support.toolchain_kit import needs

SEED = 20150330
INCLUDE = '#include "example_hammer2.h"\n'
DRIVER = r"""
#include <setjmp.h>
#include <signal.h>
static sigjmp_buf stopped;
static void stop(int number) { siglongjmp(stopped, number); }
static unsigned long long next(void) { unsigned long long n; if (scanf("%llu", &n) != 1) exit(0); return n; }
int main(void) {
    static hammer2_cluster_t c; static hammer2_pfs_t pfs; static hammer2_chain_t chains[8];
    signal(SIGABRT, stop); signal(SIGILL, stop); signal(SIGTRAP, stop);
    for (;;) {
        int which = next(), has_pfs = next(); pfs.pfs_nmasters = next(); c.pmp = has_pfs ? &pfs : NULL;
        hammer2_key_t key = next(); int end = next();
        c.flags = next(); c.ddflag = next(); c.focus_index = next(); c.nchains = next();
        for (int i = 0; i < c.nchains; i++) {
            hammer2_chain_t *x = &chains[i];
            pfs.pfs_types[i] = next(); c.array[i].flags = next(); c.array[i].error = next();
            c.array[i].chain = next() ? x : NULL;
            x->bref.key = next(); x->bref.keybits = next(); x->bref.type = next(); x->bytes = next();
            x->bref.modify_tid = next(); x->error = next(); x->flags = next();
        }
        switch (sigsetjmp(stopped, 1)) {
        case 0: printf("%d", functions[which](&c, key, end)); break;
        case SIGABRT: printf("None"); break;
        default: puts("undefined"); continue;
        }
        printf(" %d", c.error); c.focus ? printf(" %d", (int)(c.focus - chains)) : printf(" None");
        printf(" %d %u %d", c.focus_index, c.flags, c.ddflag);
        for (int i = 0; i < c.nchains; i++) printf(" %u", c.array[i].flags);
        puts("");
    }
}
"""


@pytest.fixture(autouse=True)
def _without_system_headers(monkeypatch):
    """The built-in preprocessor is quicker, and these tests are about the translator."""
    monkeypatch.setenv("CC", "built-in")


def compiled(directory, text, names):
    """Build the functions with traps for undefined behaviour. Return a function that runs (index, call) pairs."""
    needs("a C compiler")
    table = f"static int (*functions[]){SIGNATURE} = {{{', '.join(names)}}};"
    (directory / "driver.c").write_text(text + table + DRIVER)
    options = ["-w", "-fsigned-char", "-fsanitize=undefined", "-fsanitize-undefined-trap-on-error"]
    subprocess.run(["cc", *options, "-o", "driver", "driver.c"], cwd=directory, check=True)  # noqa: S607 - from PATH

    def numbers(which, call):
        yield from (which, call.nmasters is not None, *call[1:], len(call.slots))
        for slot in call.slots:
            yield from (*slot[:3], slot.chain.key is not None, *slot.chain)

    def parsed(line):
        if line == "undefined":
            return line
        code, error, focus, index, flags, ddflag, *slots = (
            None if word == "None" else int(word) for word in line.split()
        )
        return Result(code, error, focus, index, tuple(slots), flags, ddflag)

    def run(calls):
        text = " ".join(str((number or 0) % 2**64) for call in calls for number in numbers(*call))
        done = subprocess.run(
            [directory / "driver"], input=text, capture_output=True, text=True, check=True, timeout=300
        )
        return list(map(parsed, done.stdout.splitlines()))

    return run


def evaluation(symbolic, call):
    """Return the model in which a symbolic call equals a concrete one."""
    model = z3.Model()

    def bind(x, value):
        if isinstance(x, tuple):
            for pair in zip(x, value, strict=True):
                bind(*pair)
        elif isinstance(x, Optional):
            bind((x.none, x.value), (value is None, value or 0))
        elif isinstance(x, Bits):
            bind(tuple(x.bit.values()), [value >> k & 1 for k in x.bit])
        else:
            model.update_value(x.decl(), z3.BoolVal(bool(value)) if z3.is_bool(x) else z3.IntVal(value))

    bind(symbolic, call)
    return partial(model.eval, model_completion=True)


def compare(directory, bodies, calls, helpers=""):
    """Compare both ways of executing each body with the compiler. Return the numbers of defined and undefined runs."""
    names = [f"f{i}" for i in range(len(bodies))]
    text = INCLUDE + helpers + "".join(map(as_check, bodies, names, strict=True))
    symbolic, _ = any_call(len(calls[0].slots))
    models = [evaluation(symbolic, call) for call in calls]
    defined, undefined = {}, 0
    for i, body in enumerate(bodies):
        function = Function(write_port(directory, INCLUDE + helpers + as_check(body)), "check")
        outputs, execution = function.run(symbolic, unroll=70)
        unsafe = disjunction(*(hazard.when for hazard in execution.hazards), *(when for _, when in execution.overruns))
        for call, model in zip(calls, models, strict=True):
            exact = function.run(call)
            assert concrete_truth(unsafe, model) == bool(exact.execution.hazards), (body, call)
            if exact.execution.hazards:
                undefined += 1
            else:
                defined[i, call] = exact.outputs
                assert concrete(outputs[:4], model) == exact.outputs[:4], (body, call)
    for (i, call), got in zip(defined, compiled(directory, text, names)(defined), strict=True):
        assert defined[i, call] == got, (bodies[i], call)
    return len(defined), undefined


def extreme_calls(random, count):
    def number(width, signed=False):
        edge = random.choice([0, 1, 2, 5, 31, 2**7, 2**15, 2**31, 2**32, 2**63, random.getrandbits(64)])
        return (edge - random.randint(0, 1)) % 2**width - (2 ** (width - 1) if signed and random.random() < 0.5 else 0)

    def slot():
        error = random.choice([0, 3, -1, -7, 2**31 - 1, -(2**31), random.getrandbits(31)])
        return Slot(number(8), number(32), error, Chain(number(64), number(8), 1, number(32), number(64)))

    return [Call((slot(), slot()), number(8), number(64), random.random() < 0.5) for _ in range(count)]


TYPES = ["char", "uint8_t", "short", "uint16_t", "int", "unsigned", "long", "uint64_t", "_Bool", "long long"]
OPERANDS = ["key", "flags", "cluster->pmp->pfs_nmasters", "cluster->array[0].error", "cluster->array[1].flags"]
OPERANDS += ["cluster->array[1].chain->bref.modify_tid", "cluster->array[flags].error", "sizeof(short)", "'a'"]
LITERALS = ["0", "1", "3", "7", "31", "010", "255u", "0x80000000", "2147483648", "0xffffffff", "1L", "5ULL", "(-1)"]
OPERATORS = "+ - * / % << >> & | ^ < <= > >= == != && ||"


def expression(random, depth):
    if depth == 0:
        return random.choice(random.choice([OPERANDS, OPERANDS, LITERALS]))
    a, b, c = (expression(random, random.choice([0, depth - 1, depth - 1])) for _ in range(3))
    binary = f"({a} {random.choice(OPERATORS.split())} {b})"
    others = [f"({random.choice('-~!+')}{a})", f"(({random.choice(TYPES)}){a})", f"({a} ? {b} : {c})"]
    return binary if random.random() < 0.6 else random.choice(others)


@pytest.mark.long
def test_random_expressions(tmp_path):
    random = Random(SEED)
    operators = OPERATORS.split()[:10]
    values = [f"long v = {expression(random, 3)};" for _ in range(70)]
    values += [
        f"{random.choice(TYPES)} x = {random.choice(OPERANDS)}; "
        f"long v = x {operator}= {random.choice(OPERANDS + LITERALS)};"
        for operator in operators * 3
    ]
    values += [
        f"long v = cluster->array[0].error {operator} {other};"
        for operator in ("/", "%", ">>", "<")
        for other in ("3", "3u")
    ]
    bodies = [f"{statements} cluster->focus_index = v >> 32; return v;" for statements in values]
    defined, undefined = compare(tmp_path, bodies, extreme_calls(random, 8))
    assert defined > 500
    assert undefined > 20


HELPERS = """
enum colour { RED, GREEN = 5, BLUE };
typedef struct { int count; uint8_t marks[3]; } tally_t;
static const short table[] = { 7, -1, 0x8000 };
static tally_t bumped(tally_t t, int by) { t.count += by; return t; }
static void swap(int *a, int *b) { int t = *a; *a = *b; *b = t; }
static uint8_t narrow(short x) { if (x < 0) return -x; return x; }
"""
STATEMENTS = [
    "int n = 0; switch (key & 7) { case 0: n++; default: n += 2; case 3: n += 4; break; case 1: return 9; } return n;",
    "int n = 0; switch ((char)key) { case 255: return 1; case -1: n = 2; case BLUE: { n++; } } return n;",
    "int n = 0; switch (key % 3) { case 0: do { n++; case 1: n += 2; } while (n < 7); } return n;",
    "int n = 0; again: if (++n < (key & 3)) goto again; if (flags) goto out; n *= 5; out: return n;",
    "int n = 0; if (flags) goto in; n = 1; if (key) { n += 2; in: n += 4; } return n;",
    "int n = 0; for (int i = 0; i < 5; i++) { if (key >> i & 1) continue; if (i == 3) break; n += i; } return n;",
    "int n = 0; for (unsigned m = cluster->array[0].flags; m; m >>= 4) n++; return n;",
    "int a = 1, b = 2; if (flags && a++ || b++ > 5) a += 10; return a * 100 + b;",
    "int a[3] = { 4, [2] = 6 }; a[key % 3]--; swap(a + flags, &a[2]); return a[0] * 100 + a[1] * 10 + a[2];",
    "tally_t t = { .marks = { 1, 258 } }, u = bumped(t, flags + 2); return t.count + 10 * u.count + u.marks[1];",
    "tally_t t = {0}, u = {3}, *p = flags ? &t : &u; p->count++; t = *p; return t.count * 10 + u.count;",
    "int a[2]; memset(a, 0, sizeof(a)); a[flags] = 3; return a[0] + sizeof(a);",
    "enum colour c = RED; return (c - 1 > 0) + table[key % 3] + narrow(key);",
    "int n = 1; { int n = 2; n++; } uint8_t x = 255; x += flags; return n + x++;",
    "hammer2_cluster_item_t *a = cluster->array, *p; for (p = a; p < a + 2 && p->error; p++); return p - a;",
    "int n = table[0] + table[1]; for (const short *p = table; p != table + 3; p++) n += *p; return n;",
    "cluster->focus = cluster->array[flags].chain; KKASSERT(key > 5); cluster->error = 4; return (1, 2);",
]


@pytest.mark.slow
def test_statements(tmp_path):
    calls = extreme_calls(Random(SEED), 12)
    assert compare(tmp_path, STATEMENTS, calls, HELPERS) == (len(STATEMENTS) * len(calls), 0)


MUTATIONS = {" < ": " <= ", " > ": " >= ", " >= ": " > ", " == ": " != ", " != ": " == ", " && ": " || ", "|=": "&="}
MUTATIONS |= {"continue;": ";", "break;": ";", " = 0": " = 1", "hammer2_tid_t best": "int best"}


def mutants(random, count):
    start = EXAMPLE.index("hammer2_pfs_t *pmp")
    sites = [site for site in re.finditer("|".join(map(re.escape, MUTATIONS)), EXAMPLE) if site.start() > start]
    return [
        EXAMPLE[: site.start()] + MUTATIONS[site[0]] + EXAMPLE[site.end() :] for site in random.sample(sites, count)
    ]


def random_calls(random, count, most):
    types = (
        tuple(random.choices([MASTER, 3, 4, 5, 8, 0], [8, 2, 1, 1, 1, 1], k=random.randint(0, most)))
        for _ in range(count)
    )
    return [random_call(random, slot_types, random.randint(0, len(slot_types) + 1)) for slot_types in types]


@pytest.mark.long
def test_the_example(tmp_path):
    calls = [*random_calls(Random(SEED), 150, 8), Call((Slot(MASTER),), None), Call((), None, TOP)]
    function = Function(write_port(tmp_path), "check")
    got = compiled(tmp_path, EXAMPLE, ["hammer2_cluster_check"])([(0, call) for call in calls])
    assert [function.run(call).outputs for call in calls] == got


@pytest.mark.long
def test_mutants_of_the_example(tmp_path):
    """The compiled mutant confirms each counterexample, and agrees with the reference where that was proved."""
    random, verdicts = Random(SEED), set()
    calls, standard = random_calls(random, 300, 2), Standard(UPSTREAM)
    for text in mutants(random, 14)[::3]:
        function = Function(write_port(tmp_path, text), "check")
        run = compiled(tmp_path, text, ["hammer2_cluster_check"])
        answers = {call: function.run(call) for call in calls[:15]}
        safe = {call: x.outputs for call, x in answers.items() if not (x.execution.hazards or x.execution.overruns)}
        assert run([(0, call) for call in safe]) == [*safe.values()], text
        proof = Proof(function, standard, standard.claims(), range(3), lambda case, _: case)
        list(proof.run())
        equal = proof.standings[1]
        verdicts.add(equal.status)
        proved = [call for call in calls if len(call.slots) in equal.proved]
        assert run([(0, call) for call in proved]) == [answer(call, UPSTREAM)[0] for call in proved], text
        for call, got in equal.counterexample.calls if equal.counterexample else ():
            assert run([(0, call)]) == [got.outputs] != list(answer(call, UPSTREAM)), text
    assert Status.REFUTED in verdicts
