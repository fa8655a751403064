"""`hammer2-cluster prove --source`: verdicts on a port's C, refusals, and saved counterexamples."""

import json
import re
import shlex
import subprocess
from pathlib import Path

import pytest
from click.testing import CliRunner

from hammer2_models.upstream.vote.findings import FINDINGS
from hammer2_models.upstream.vote.repairs import UPSTREAM
from hammer2_oracle.cli import main
from hammer2_oracle.cli.reports import prove_source
from hammer2_oracle.vote.profile import Profile
from hammer2_proofs.c_prover import claims, proof
from hammer2_proofs.c_prover.samples import samples
from hammer2_proofs.upstream.vote.cases import cases
from hammer2_proofs.upstream.vote.evaluation import answer
from tests.support.c_kit import EXAMPLE, HARNESSES, HEADER, RESOLVE, as_check, edited, write_port
from tests.support.marks import first_in_ci
from tests.support.toolchain_kit import needs

CHECK = ("--decision", "check", "--semantics", "upstream")
NEWER = "chain->bref.modify_tid > best"
SIGNED = (NEWER, "(int64_t)chain->bref.modify_tid > (int64_t)best")


@pytest.fixture(autouse=True)
def _in_a_temporary_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def run(*arguments):
    return CliRunner().invoke(main, arguments, catch_exceptions=False)


def prove(text, *options, header=HEADER):
    """Prove a port. One that includes nothing gets the prelude."""
    prelude = () if "#include" in text else ("--assume", "prelude")
    return run("prove", "--source", str(write_port(Path(), text, header)), *prelude, *options)


def standings(result):
    return {claim["name"]: claim for claim in json.loads(result.stdout)["claims"]}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("changes", "slots", "shown"),
    first_in_ci(
        (SIGNED, 1, "master:9223372036854775808"),
        (("hammer2_tid_t best, limit", "uint32_t best; hammer2_tid_t limit"), 1, "master:4294967296"),
        (
            ("pending = 0;\n\t\tfor (i = 0; i < cluster->nchains", "pending = 0; for (i = 0; i < cluster->nchains - 1"),
            1,
            "code: ",
        ),
        ((NEWER, f"{NEWER} && chain->bref.modify_tid != 0x123456789abcdef1"), 1, f"master:{0x123456789ABCDEF1}"),
        (("\t\t\t\tvotes = 0;\n", ""), 2, "slot 1"),
        (("KKASSERT(pmp != NULL || cluster->nchains == 0)", "KKASSERT(pmp != NULL)"), 0, "the assertion fails"),
    ),
)
def test_a_bug_is_refuted_with_the_fewest_slots(changes, slots, shown):
    result = prove(edited(EXAMPLE, *changes), *CHECK)
    assert result.exit_code == 1
    assert f": refuted with {slots} slot" in result.stdout
    assert shown in result.stdout


@pytest.mark.slow
@pytest.mark.parametrize(
    "change",
    [
        ("uint64_t hammer2_tid_t", "uint32_t hammer2_tid_t"),
        ("uint64_t hammer2_key_t", "int hammer2_key_t"),
        ("0x00020000\n\n", "3\n"),
    ],
)
def test_the_types_and_constants_of_the_header_count(change):
    assert prove(EXAMPLE, *CHECK, header=edited(HEADER, *change)).exit_code == 1


@pytest.mark.long
def test_large_sizes_are_sampled_before_their_proof(monkeypatch):
    monkeypatch.setattr(proof, "SAMPLED_FROM", 1)
    result = prove(edited(EXAMPLE, "if (!is_voter(pmp", "if (i == 1 || !is_voter(pmp"), *CHECK, "--slots", "2")
    assert "refuted with 2 slots" in result.stdout
    assert "a counterexample with 1 slot is not ruled out" in result.stdout


@pytest.mark.long
def test_harmless_rewrites_are_proved():
    text = edited(
        EXAMPLE,
        *("while (votes < quorum && best != 0) {", "again: if (!(votes >= quorum || !best)) {"),
        *("\t}\n\tif (votes < quorum) {", "goto again; }\n\tif (quorum - votes > 0) {"),
        *("pfs_nmasters / 2 + 1", "pfs_nmasters + 2 >> 1"),
        *(NEWER, "!(best >= chain->bref.modify_tid)"),
        *("cluster->array[i].flags &= ~HAMMER2_CITEM_FEMOD", "atomic_clear_int(&(cluster->array + i)->flags, 2)"),
        *("i < cluster->nchains; i++) {", "i < HAMMER2_MAXCLUSTER; i++) { if (i == cluster->nchains) break;"),
    )
    result = prove(text, *CHECK, "--slots", "2")
    assert (result.exit_code, result.stdout.count("holds for 0 to 2 slots")) == (0, 2)


@pytest.mark.long
def test_another_way_to_resolve_is_proved_for_the_original_and_refuted_for_the_repairs():
    assert "proved for 0 to 4 slots" in prove(RESOLVE, "--semantics", "seed", "--slots", "4").stdout
    result = prove(RESOLVE, "--semantics", "+majority_tid")
    assert result.exit_code == 1
    assert "expected focus" in result.stdout or "flags: expected" in result.stdout
    assert len(list(Path("divergences").iterdir())) == 1


@pytest.mark.slow
def test_a_missing_assertion_is_refuted():
    result = prove(edited(RESOLVE, "KKASSERT(kind != type);", ""), "--semantics", "seed")
    assert "refuted with 2 slots" in result.stdout
    assert "replay accepts any answer" in result.stdout


@pytest.mark.long
def test_the_properties_of_check_fail_as_the_findings_say():
    result = prove(EXAMPLE, "--decision", "check", "--properties-only", "--slots", "2", "--json")
    found = standings(result)
    known = {
        name: example for finding in FINDINGS.values() for name, example in finding.examples.items() if name in found
    }
    refuted = {name for name, claim in found.items() if claim["answer"] == "refuted"}
    assert result.exit_code == 1
    assert {name for name, call in known.items() if len(call.slots) <= 2} <= refuted <= set(known)
    assert {found[name]["origin"] for name in refuted} == {"violated as upstream does"}
    assert found["success_needs_a_quorum"]["proved_slots"] == [0, 1, 2]


@pytest.mark.long
def test_the_properties_of_resolve_are_judged_for_the_c():
    found = standings(prove(RESOLVE, "--properties-only", "--slots", "2", "--json"))
    assert len(found) == 36
    assert {claim["answer"] for claim in found.values()} == {"proved", "refuted"}
    assert any("and then" in (claim["detail"] or "") for claim in found.values())


ONE_NODE = """KKASSERT(cluster->nchains == 1); cluster->error = cluster->array[0].error;
    if (flags) return cluster->error ? cluster->error : (cluster->error = HAMMER2_ERROR_ENOENT);
    cluster->focus = cluster->array[0].chain; return cluster->error;"""


@pytest.mark.slow
def test_a_one_node_port_needs_its_profile():
    text, header = (
        '#include "example_hammer2.h"\n' + as_check(ONE_NODE),
        edited(HEADER, "\tuint32_t\t\tflags;\n\tint\t\t\tddflag;", ""),
    )
    assert "proved for 1 slot" in prove(text, *CHECK, "--profile", "one-node", header=header).stdout
    assert "Try --profile one-node" in prove(text, *CHECK, header=header).stdout
    assert prove(edited(text, "ERROR_ENOENT", "ERROR_EIO"), *CHECK, "--profile", "one-node").exit_code == 1


def test_the_one_node_profile_is_that_of_conform():
    profile = Profile(one_node=True)
    calls = list(cases("check", 1, 500, 1))
    admitted = list(filter(profile.admits, calls))
    assert list(filter(claims.is_one_node, calls)) == admitted != []
    assert all(profile.accepted(case)[1] == answer(claims.as_one_node_sees(case), UPSTREAM) for case in admitted)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("body", "behaviour"),
    [
        ("return cluster->pmp->pfs_nmasters;", "a null dereference"),
        ("int a[2] = {0}; return a[key & 2];", "an index out of range of a"),
        ("int a[2] = {0}; return a[flags - 1];", "an index out of range of a"),
        ("return cluster->array[8].error;", "an index out of range of cluster.array"),
        ("return cluster->array[cluster->nchains].error;", "cluster.array[0].error, beyond the last slot"),
        ("int n; if (key != 77) n = 0; return n;", "an uninitialized read of n"),
        ("for (int i = 0; i < 2; i++) { int n; if (i) return n; n = 1; }", "an uninitialized read of n"),
        ("int *p; { int n = 1; p = &n; } return *p;", "an uninitialized read of p"),
        ("if (key) return 0;", "an uninitialized read of the result"),
        ("return cluster->focus_index + 1;", "signed overflow"),
        ("return flags << 31;", "signed overflow"),
        ("return 1u << key;", "a shift count out of range"),
        ("return 1 / flags;", "division by zero"),
        ("while (key == 5) ; return 0;", "a loop that never ends"),
    ],
)
def test_undefined_behaviour_is_refuted(body, behaviour):
    result = prove("\n" + as_check(body), *CHECK)
    assert result.exit_code == 1
    assert re.search(rf"port\.c:2: .*{re.escape(behaviour)}", result.stdout)


@pytest.mark.slow
def test_a_loop_beyond_the_limit_is_undecided():
    result = prove(as_check("for (int i = 0; i < 1000; i++) ; return 0;"), *CHECK)
    assert result.exit_code == 3
    assert "port.c:1: the loop may take more than 300 rounds" in result.stdout


@pytest.mark.slow
def test_an_output_that_keeps_its_old_value_is_refuted():
    result = prove(edited(EXAMPLE, "cluster->focus = NULL;", ""), *CHECK)
    assert result.exit_code == 1
    assert "cluster.focus" in result.stdout


@pytest.mark.slow
@pytest.mark.parametrize(
    ("body", "named"),
    [
        ("if (0) { double x = 1; }", "the type double"),
        ('__asm__ volatile ("nop");', "__asm__"),
        ("hammer2_chain_lock(cluster->focus);", "hammer2_chain_lock is not defined"),
        ("return HAMMER2_OTHER;", "HAMMER2_OTHER is not defined"),
        ("mtx_t lock;", "the type mtx_t"),
        ("static int calls; calls++;", "static variable calls"),
        ("return counter++;", "a write to counter"),
        ("return hammer2_cluster_check(cluster, key, 0);", "recursive call"),
        ("return *(int *)&key;", "conversion between pointer types"),
        ("return flags++ + flags;", "order of evaluation"),
        ("flags = flags++;", "order of evaluation"),
        ("int *p = &flags; return (*p)++ + flags;", "order of evaluation"),
        ("int *p; goto b; a: return (*p)++ + flags; b: p = &flags; goto a;", "order of evaluation"),
        ("return ({ 1; });", "statement expression"),
        ("union { int a; } u;", "a union"),
        ("int a[flags];", "not an integer constant"),
        ("cluster->nchains = 0;", "a write to cluster.nchains"),
        ("return cluster->refs;", "no known member refs"),
        ("return 1 +;", "cannot parse"),
    ],
)
def test_a_construct_outside_the_subset_is_named_with_its_line(body, named):
    result = prove("int counter;\n#define NOTHING\n" + as_check(f"{body} return 0;"), *CHECK)
    assert (result.exit_code, result.stdout) == (2, "")
    assert re.search(rf"port\.c:3: .*{re.escape(named)}", result.stderr)


@pytest.mark.slow
@pytest.mark.parametrize(
    "text",
    [
        "",
        "\0",
        "}",
        "int f() {",
        "#if 1\n",
        "#error no\n",
        "#ifdef\n#endif\n",
        '#include "port.c"\n',
        "#define\n",
        "int hammer2_cluster_check(void) {}",
    ],
)
def test_a_broken_file_gets_one_line(text):
    result = prove(text, *CHECK)
    assert (result.exit_code, len(result.stderr.splitlines())) == (2, 1)
    assert "port.c" in result.stderr


KERNEL = """#include <sys/param.h>
MALLOC_DEFINE(M_X, "x", "caf\xe9");
RB_GENERATE(tree, node, entry, compare)
static __inline int other(struct vnode *vp) { TAILQ_FOREACH(x, &y, z) { __asm("nop"); } }
#ifdef BROKEN
#define HAMMER2_PFSTYPE_MASTER 7
#endif
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    "save",
    [
        lambda text: text.replace("\n", "\r\n").encode("latin-1"),
        lambda text: text.encode("utf-8-sig"),
        lambda text: text.encode("utf-16"),
        lambda text: "".join(
            f"{n or 'title'} {line}\n" for n, line in enumerate(["", *text.replace(" ", "\xa0").splitlines()])
        ).encode(),
    ],
    ids=["crlf-latin-1", "bom", "utf-16", "listing"],
)
def test_a_kernel_file_is_read_as_it_was_saved(save):
    Path("port.c").write_bytes(save(KERNEL + RESOLVE))
    result = run("prove", "--source", "port.c", "--semantics", "seed", "--slots", "1", "--undefine", "BROKEN")
    assert result.exit_code == 0
    assert "hammer2_cluster_resolve at port.c:26\n" in result.stdout


@pytest.mark.slow
def test_the_report_says_what_was_read_and_what_was_assumed():
    Path("disk.h").write_text("enum { HAMMER2_PFSTYPE_SLAVE = 3 };\n#define HAMMER2_PFSTYPE_SUPROOT (1 << 3)\n")
    options = ("--semantics", "seed", "--slots", "1", "--header", "disk.h")
    report = json.loads(prove(KERNEL + RESOLVE, *options, "--json").stdout)
    assert report["constants_read"] == ["HAMMER2_PFSTYPE_SLAVE", "HAMMER2_PFSTYPE_SUPROOT"]
    assert report["assumed"]["constants"]["HAMMER2_PFSTYPE_MASTER"] == "0x6"
    assert report["assumed"]["undefined"] == ["BROKEN"]
    assert "hammer2.h" in report["assumed"]["missing_includes"]
    assert report["preprocessor"].startswith(("cc -E", "built-in"))
    assert "hammer2_tid_t" in report["assumed"]["types"]
    broken = prove(KERNEL + RESOLVE, *options, "--define", "BROKEN")
    again = run(*shlex.split(broken.stdout.splitlines()[-1].removeprefix("Reproduce with: "))[1:])
    assert (broken.exit_code, again.exit_code) == (1, 1)


@pytest.fixture
def one_proved_slot(monkeypatch):
    """Leave all larger sizes to the test, and run only its first calls."""
    monkeypatch.setitem(prove_source.DEFAULT_SLOTS, "check", 1)
    monkeypatch.setattr(proof, "samples", lambda slots: samples(slots)[:2] if slots == 8 else [])


@pytest.mark.slow
@pytest.mark.usefixtures("one_proved_slot")
def test_the_default_tests_the_sizes_that_it_does_not_prove():
    claim = standings(prove(EXAMPLE, *CHECK, "--json"))["equals_the_reference"]
    assert (claim["answer"], claim["proved_slots"], claim["tested_slots"]) == ("proved", [0, 1], [*range(2, 9)])
    blind = edited(EXAMPLE, "if (!is_voter(pmp", "if (i == 7 || !is_voter(pmp")
    report = json.loads(prove(blind, *CHECK, "--json").stdout)
    assert (report["status"], report["claims"][1]["failed_slots"]) == (1, 8)
    assert "--slots" not in report["reproduce"]


@pytest.mark.slow
@pytest.mark.usefixtures("one_proved_slot")
def test_ctrl_c_in_that_test_is_undecided(monkeypatch):
    def interrupted(_slots):
        raise KeyboardInterrupt

    monkeypatch.setattr(proof, "samples", interrupted)
    assert prove(EXAMPLE, *CHECK).exit_code == 3


@pytest.mark.slow
def test_a_timeout_is_undecided():
    result = prove(EXAMPLE, *CHECK, "--timeout", "0.001")
    assert result.exit_code == 3
    assert "undecided for" in result.stdout


@pytest.mark.slow
def test_ctrl_c_reports_the_sizes_that_were_proved(monkeypatch):
    attempt = proof.Proof._attempt  # noqa: SLF001 - the place to interrupt

    def interrupted(self, standing, parts, slots):
        if slots == 2:
            raise KeyboardInterrupt
        attempt(self, standing, parts, slots)

    monkeypatch.setattr(proof.Proof, "_attempt", interrupted)
    result = prove(EXAMPLE, *CHECK)
    assert result.exit_code == 3
    assert "proved for 0 to 1 slots, undecided for 2 to 8 slots" in result.stdout


@pytest.mark.parametrize(
    "options",
    [
        ("--decision", "collect"),
        ("--list",),
        ("--profile", "one-node"),
        ("--slots", "9"),
        ("nothing",),
        ("--define", "1"),
        ("--assume", "my_helper"),
        ("--assume", "hammer2_debug=on"),
        ("--undefine", "A=1"),
        ("--undefine", "A", "--define", "A=1"),
    ],
)
def test_bad_usage(options):
    assert prove(RESOLVE, *options).exit_code == 2


def test_the_options_need_a_source():
    assert "--slots needs --source" in run("prove", "--slots", "2").stderr


@pytest.mark.slow
def test_a_counterexample_is_replayed_on_the_compiled_port():
    needs("a C compiler")
    assert run("harness", "c-port-example").exit_code == 0
    assert prove(edited(EXAMPLE, *SIGNED), *CHECK).exit_code == 1
    for source, status in (("port.c", 1), (HARNESSES / "example_cluster.c", 0)):
        subprocess.run(["cc", "-o", "port", source, "example_main.c", "example_xop.c"], check=True)  # noqa: S607 - from PATH
        assert run("replay", "divergences", "--", "./port").exit_code == status
    unasserted = edited(
        EXAMPLE, "KKASSERT(pmp != NULL || cluster->nchains == 0)", "if (!pmp && cluster->nchains) return 0"
    )
    assert prove(unasserted, *CHECK, "--save", "asserting").exit_code == 1
    assert run("replay", "asserting", "--", "./port").exit_code == 0
    alone = run("replay", "divergences")
    assert alone.exit_code == 2
    assert "-- COMMAND" in alone.stderr


@pytest.mark.slow
def test_the_previous_ddflag_takes_every_value():
    result = prove(edited(EXAMPLE, "cluster->focus = NULL;", "cluster->focus = NULL; cluster->ddflag &= 1;"), *CHECK)
    assert result.exit_code == 1
    assert "ddflag: expected" in result.stdout


@pytest.mark.slow
def test_the_high_bits_of_a_wide_output_count():
    text = edited(EXAMPLE, "| granted;", "| granted | 1UL << 32;")
    result = prove(text, *CHECK, header=edited(HEADER, "uint32_t\t\tflags;\n\tint", "uint64_t flags; int"))
    assert result.exit_code == 1
    assert "cluster.flags is left without a valid value" in result.stdout


@pytest.mark.slow
def test_outputs_are_not_compared_after_a_failed_assertion():
    early = "cluster->flags &= ~(HAMMER2_CLUSTER_RDHARD | HAMMER2_CLUSTER_WRHARD); cluster->focus = NULL;"
    options = ("--decision", "check", "--semantics", "+clear_flags", "--slots", "1")
    assert prove(edited(EXAMPLE, "cluster->focus = NULL;", early), *options).exit_code == 0


@pytest.mark.slow
def test_the_one_node_profile_includes_the_super_root():
    text = edited(EXAMPLE, "voters += is_voter(type);", "voters += is_voter(type); KKASSERT(type != 8);")
    assert "suproot" in prove(text, *CHECK, "--profile", "one-node").stdout


@pytest.mark.slow
def test_a_result_is_printed_before_larger_sizes_are_tried(monkeypatch):
    attempt = proof.Proof._attempt  # noqa: SLF001 - the place to look at the output

    def announced(self, standing, parts, slots):
        print(f"trying {slots} slots")
        attempt(self, standing, parts, slots)

    monkeypatch.setattr(proof.Proof, "_attempt", announced)
    names = ("access_needs_agreement", "only_valid_slots")
    said = prove(EXAMPLE, "--decision", "check", "--properties-only", "--slots", "1", *names).stdout
    assert said.index("refuted   access_needs_agreement") < said.index("trying 1 slots")


@pytest.mark.slow
def test_a_syntax_error_inside_a_function_has_its_own_line():
    line = EXAMPLE[: EXAMPLE.index("holders++")].count("\n") + 1
    assert f"port.c:{line}: cannot parse" in prove(edited(EXAMPLE, "holders++", "holders +"), *CHECK).stderr


@pytest.mark.slow
def test_the_printed_command_repeats_the_compiler_and_its_options(monkeypatch):
    needs("a C compiler")
    monkeypatch.setenv("CC", "cc -funsigned-char")
    text = edited(EXAMPLE, "if (votes + pending >= quorum)", "if ((char)(votes + pending - quorum) >= 0)")
    first = prove(text, *CHECK, "--slots", "1", "--assume", "atomic_set_int")
    monkeypatch.setenv("CC", "cc -fsigned-char")
    command = first.stdout.splitlines()[-1].removeprefix("Reproduce with: ")
    again = run(*shlex.split(command)[1:])
    assert (first.exit_code, again.exit_code) == (1, 1)
    assert "target: LP64 with unsigned char" in again.stdout
    assert "--assume atomic_set_int" in command


@pytest.mark.slow
@pytest.mark.parametrize(("name", "usual", "status"), [("HAMMER2_CHECK_NULL", "1", 1), ("HAMMER2_CITEM_NULL", "4", 2)])
def test_a_literal_in_place_of_a_renumbered_constant_is_not_proved(name, usual, status):
    header = re.sub(rf"{name}\s+\w+", f"{name} 8", HEADER)
    assert prove(edited(EXAMPLE, name, usual), *CHECK, "--slots", "1", header=header).exit_code == status


PROPERTIES = ("--decision", "check", "--properties-only", "--slots", "2")
HAS_A_PFS = "pmp != NULL || cluster->nchains == 0"


@pytest.mark.slow
@pytest.mark.parametrize("asserted", ["pmp == NULL", "cluster->nchains < 2"])
def test_a_property_that_a_panic_keeps_out_of_reach_is_vacuous(asserted):
    result = prove(edited(EXAMPLE, HAS_A_PFS, asserted), *PROPERTIES, "success_needs_a_quorum")
    assert result.exit_code == 3
    assert "vacuous   success_needs_a_quorum" in result.stdout
    assert "an assertion fails" in result.stdout


@pytest.mark.slow
def test_a_property_of_success_is_vacuous_for_a_port_that_always_fails():
    found = standings(prove(as_check("return cluster->error = 1;"), *PROPERTIES, "--json", "success_needs", "recorded"))
    assert found["success_needs_a_quorum"]["answer"] == "vacuous"
    assert found["a_failure_is_recorded"]["answer"] == "proved"


@pytest.mark.slow
@pytest.mark.parametrize("decision", ["check", "resolve"])
def test_no_property_is_proved_of_a_port_that_always_panics(decision):
    text = as_check("abort();") + "void hammer2_cluster_resolve(hammer2_cluster_t *cluster) { abort(); }"
    found = standings(prove(text, "--decision", decision, "--properties-only", "--slots", "2", "--json"))
    assert [name for name, claim in found.items() if claim["answer"] == "proved"] == ["defined_behaviour"]


@pytest.mark.long
def test_the_repaired_example_reaches_every_hypothesis():
    result = prove((HARNESSES / "repaired_cluster.c").read_text(), *PROPERTIES)
    assert result.exit_code == 0
    assert "18 of 18 properties proved" in result.stdout


@pytest.mark.slow
def test_a_property_of_several_nodes_fails_a_one_node_port_only_if_it_is_named():
    options = ("--decision", "check", "--properties-only", "--profile", "one-node")
    result = prove(as_check(ONE_NODE), *options)
    assert result.exit_code == 0
    assert "9 of 13 properties proved, 4 vacuous" in result.stdout
    assert prove(as_check(ONE_NODE), *options, "a_conflict_is_final").exit_code == 3


@pytest.mark.slow
def test_a_violation_of_the_ports_own_is_found_behind_a_smaller_one_of_upstream():
    fault = "if (cluster->nchains == 2 && key == 77) return HAMMER2_ERROR_ESRCH;"
    text = edited(EXAMPLE, f"{HAS_A_PFS});", f"{HAS_A_PFS}); {fault}")
    claim = standings(prove(text, *PROPERTIES, "--json", "a_skipped_key"))["a_skipped_key_has_no_quorum"]
    assert (claim["failed_slots"], claim["origin"]) == (0, "violated only here")
    [saved] = (json.loads(path.read_text()) for path in Path("divergences").iterdir())
    assert (saved["only_here"], saved["question"]["q"]) == (True, 77)


NO_QUORUM = "\tif (votes < quorum) {"


def with_global(declaration, statement):
    """Return the example with a statement that runs when there is no quorum."""
    include = '#include "example_hammer2.h"'
    return edited(EXAMPLE, include, f"{include}\n{declaration}", f"\n{NO_QUORUM}", f"\n{NO_QUORUM} {statement}")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("declaration", "statement", "name", "value"),
    first_in_ci(
        (
            "extern int hammer2_debug;",
            'if (hammer2_debug & 8) printf("%u", cluster->focus->bytes);',
            "hammer2_debug",
            8,
        ),
        ("int hammer2_debug = 0;", "if (hammer2_debug & 0x4000) return 0;", "hammer2_debug", 0x4000),
        ("", "if (hammer2_debug & 0x4000) abort();", "hammer2_debug", 0x4000),
        ("static long lax;", "if (lax == -77) return 0;", "lax", -77),
        ("", "{ extern unsigned lax; if (lax > 3) return 0; }", "lax", 4),
        ("extern _Bool lax;", "if (lax) return 0;", "lax", 1),
    ),
)
def test_a_global_variable_takes_every_value_unless_the_user_fixes_it(declaration, statement, name, value):
    text = with_global(declaration, statement)
    result = prove(text, *CHECK, "--slots", "1")
    assert result.exit_code == 1
    assert f"with {name} = {value};" in result.stdout
    assert prove(text, *CHECK, "--slots", "1", "--assume", f"{name}={value}").exit_code == 1
    fixed = prove(text, *CHECK, "--slots", "1", "--assume", f"{name}=0")
    assert fixed.exit_code == 0
    assert f"--assume {name}=0" in fixed.stdout.splitlines()[-1]


@pytest.mark.slow
def test_a_harmless_message_is_proved_for_every_value():
    text = with_global("extern int hammer2_debug;", 'if (hammer2_debug > 2) kprintf("%d votes", votes);')
    result = prove(text, *CHECK, "--slots", "1", "--json")
    assert (result.exit_code, json.loads(result.stdout)["variables"]) == (0, ["hammer2_debug"])


@pytest.mark.long
@pytest.mark.parametrize(("mask", "status"), [("0x4000", 0), ("0x2000", 1)])
@pytest.mark.parametrize("standard", [CHECK, ("--decision", "check", "--properties-only", "success_needs_a_quorum")])
def test_only_upstreams_debug_bit_may_panic_on_copies_that_differ(mask, status, standard):
    copies = """if (cluster->nchains == 2 && !flags) {
        hammer2_chain_t *a = cluster->array[0].chain, *b = cluster->array[1].chain;
        if (a && b && !(a->flags & HAMMER2_CHAIN_PFSBOUNDARY) && a->bytes != b->bytes && hammer2_debug & MASK) abort();
    }"""
    text = edited(EXAMPLE, f"{HAS_A_PFS});", f"{HAS_A_PFS}); {copies.replace('MASK', mask)}")
    result = prove(text, *standard, "--slots", "2", "--json")
    assert (result.exit_code or bool(json.loads(result.stdout)["assertion"])) == status


@pytest.mark.slow
def test_a_guess_is_undecided_until_the_named_option_accepts_it():
    choice = "#ifdef HAMMER2_EVEN\n#define HAMMER2_BIAS 0\n#else\n#define HAMMER2_BIAS 1\n#endif\n"
    header = f'#include "opt_hammer2.h"\n{choice}{HEADER}'
    text = edited(EXAMPLE, "pfs_nmasters / 2 + 1", "pfs_nmasters / 2 + HAMMER2_BIAS")
    options = (*CHECK, "--slots", "1")
    result = prove(text, *options, header=header)
    assert result.exit_code == 3
    assert result.stdout.endswith(" --define, or accept it with --undefine HAMMER2_EVEN\n")
    report = json.loads(prove(text, *options, "--json", header=header).stdout)
    assert {claim["answer"] for claim in report["claims"]} == {"undecided"}
    assert [entry["option"] for entry in report["restrictions"] if not entry["accepted"]] == ["--undefine HAMMER2_EVEN"]
    accepted = prove(text, *options, "--undefine", "HAMMER2_EVEN", header=header)
    assert accepted.exit_code == 0
    assert "--undefine HAMMER2_EVEN" in accepted.stdout.splitlines()[-1]
    assert prove(text, *options, "--define", "HAMMER2_EVEN", header=header).exit_code == 1


@pytest.mark.slow
def test_the_last_line_and_the_json_name_the_chosen_restrictions():
    options = ("--decision", "check", "--properties-only", "--profile", "one-node", "--define", "A", "success_needs")
    result = prove(as_check(ONE_NODE), *options)
    report = json.loads(prove(as_check(ONE_NODE), *options, "--json").stdout)
    chosen = [entry["option"] for entry in report["restrictions"]]
    assert chosen == ["--profile one-node", "--properties-only", "success_needs", "--define A", "--assume prelude"]
    assert result.exit_code == 0
    assert all(option in result.stdout.splitlines()[-1] for option in chosen)


@pytest.mark.long
def test_a_survey_of_the_properties_fits_on_a_screen_and_the_rest_is_on_request():
    options = ("--decision", "check", "--properties-only", "--slots", "1")
    brief = prove(EXAMPLE, *options).stdout
    whole = prove(EXAMPLE, *options, "--verbose").stdout
    assert len(brief.splitlines()) <= 30 < len(whole.splitlines())
    refuted = re.compile(r"^refuted +(\w+)", re.MULTILINE)
    assert sorted(refuted.findall(brief)) == sorted(refuted.findall(whole)) != []


def with_quorum_changed(condition, statement="quorum--;"):
    """Return the example with a statement under a condition of the preprocessor."""
    [line] = re.findall(r"\tquorum = pmp.*\n", EXAMPLE)
    return edited(EXAMPLE, line, f"{line}{condition}\n{statement}\n#endif\n")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("condition", "statement", "names"),
    first_in_ci(
        ("#ifdef HAMMER2_A", "quorum--;", ["HAMMER2_A"]),
        ("#ifdef _KERNEL", "quorum--;", ["_KERNEL"]),
        ("#ifdef NDEBUG", "quorum--;", ["NDEBUG"]),
        ("#ifdef HAMMER2_A", "quorum = unknown();", ["HAMMER2_A"]),
        ("#if defined(HAMMER2_A) && defined(HAMMER2_B)", "quorum--;", ["HAMMER2_A", "HAMMER2_B"]),
        ("#if defined(HAMMER2_A) && !defined(HAMMER2_B)", "quorum--;", ["HAMMER2_A", "HAMMER2_B"]),
        ("#if HAMMER2_A > 1", "quorum--;", ["HAMMER2_A"]),
        ("#if 0\n#define HAMMER2_A\n#elif HAMMER2_A > 1", "quorum--;", ["HAMMER2_A"]),
        ("#if 0\n#if 1\n#endif\n#endif\n#if 0 || HAMMER2_A > 1", "quorum--;", ["HAMMER2_A"]),
        ("#ifdef HAMMER2_A", "quorum *= HAMMER2_A;", ["HAMMER2_A"]),
        ("#ifndef HAMMER2_A\n#define HAMMER2_A 1\n#endif\n#if 1", "quorum *= HAMMER2_A;", ["HAMMER2_A"]),
    ),
)
def test_a_macro_that_the_build_may_define_is_undecided(condition, statement, names):
    needs("a C compiler")
    text = with_quorum_changed(condition, statement)
    report = json.loads(prove(text, *CHECK, "--slots", "1", "--json").stdout)
    options = [entry["option"] for entry in report["restrictions"] if not entry["accepted"]]
    assert (report["status"], options) == (3, [f"--undefine {name}" for name in names])
    undecided = prove(text, *CHECK, "--slots", "1")
    assert undecided.exit_code == 3
    assert undecided.stdout.splitlines()[-1].endswith(" ".join(options))
    assert prove(text, *CHECK, "--slots", "1", *" ".join(options).split()).exit_code == 0


@pytest.mark.slow
@pytest.mark.parametrize("disabled", ["#define HAMMER2_A", "#if 1\n#else\n#endif\nquorum = HAMMER2_A;"])
def test_a_disabled_line_does_not_use_the_value_of_a_macro(disabled):
    text = with_quorum_changed(f"#if 0\n{disabled}\n#endif\n#ifdef HAMMER2_A", "quorum += 0;")
    assert prove(text, *CHECK, "--slots", "1").exit_code == 0


@pytest.mark.slow
def test_a_macro_is_decided_if_both_builds_are_proved_or_the_first_is_refuted():
    harmless = prove(with_quorum_changed("#ifdef HAMMER2_A", "quorum += 0;"), *CHECK, "--slots", "1")
    assert harmless.exit_code == 0
    assert "with and without HAMMER2_A" in harmless.stdout
    refuted = prove(with_quorum_changed("#ifndef HAMMER2_A"), *CHECK, "--slots", "1")
    assert refuted.exit_code == 1
    assert "taken as undefined: HAMMER2_A" in refuted.stdout


@pytest.mark.slow
def test_a_macro_of_the_platform_is_in_the_last_line_and_in_json():
    needs("a C compiler")
    Path("sys").mkdir()
    Path("sys/defs.h").write_text("#ifdef __OTHER_CC\n#define ONE 2\n#else\n#define ONE 1\n#endif\n")
    text = '#include "sys/defs.h"\n' + with_quorum_changed("#if 1", "quorum *= ONE;")
    result = prove(text, *CHECK, "--slots", "1")
    assert result.exit_code == 0
    assert result.stdout.splitlines()[-1].endswith("taken as undefined: __OTHER_CC")
    restrictions = json.loads(prove(text, *CHECK, "--slots", "1", "--json").stdout)["restrictions"]
    assert "taken as undefined: __OTHER_CC" in [entry["what"] for entry in restrictions]


@pytest.mark.slow
def test_a_file_with_only_the_other_function_gets_the_right_option():
    result = prove(EXAMPLE)
    assert result.exit_code == 2
    assert "use --decision check" in result.stderr


@pytest.mark.slow
@pytest.mark.parametrize(
    ("flags", "status"),
    first_in_ci(
        ("-O2 -funsigned-char", 3),
        ("-O2 -g -Wall -Werror -fPIC -MD -D_FORTIFY_SOURCE=2", 0),
        ("-std=c99 -I . -DOTHER -funsigned-char -fsigned-char", 0),
        ("-m32", 3),
        ("-fshort-enums", 3),
        ("-include other.h", 3),
        ("-D'", 3),
    ),
)
def test_flags_of_the_environment_are_not_omitted(flags, status, monkeypatch):
    needs("a C compiler")
    monkeypatch.setenv("CC", "cc -fsigned-char")
    monkeypatch.setenv("CFLAGS", flags)
    Path("other.h").write_text("#define h2_same(value) 0\n")
    text = "static int (h2_same)(int value) { return value; }\n"
    text += edited(EXAMPLE, NEWER, f"{NEWER} && h2_same((char)-1 < 0)")
    result = prove(text, *CHECK, "--slots", "1")
    assert result.exit_code == status, result.output
    if status:
        assert result.stdout.endswith("--assume no-cflags\n")
        accepted = prove(text, *CHECK, "--slots", "1", "--assume", "no-cflags")
        assert accepted.exit_code == 0
        assert "--assume no-cflags" in accepted.stdout.splitlines()[-1]
