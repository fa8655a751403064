"""The findings pages match the stored results, and the findings can be reproduced."""

import click
import pytest
from click.testing import CliRunner

import needs
from findings import PAGES, described, pages
from hammer2_models.replication.protocol.findings import PROTOCOL_FINDINGS
from hammer2_oracle.findings import original, protocol, rendering
from hammer2_oracle.findings.catalogue import entries
from hammer2_oracle.findings.entry import EFFORT, Evidence, efforts
from hammer2_oracle.findings.entry import needs as stored_needs
from hammer2_oracle.findings.protocol import closes
from hammer2_oracle.findings.sections import findings_needed_by
from hammer2_proofs.original.operations.judge import CONTRACTS, Violation
from hammer2_proofs.replication.protocol import findings as protocol_findings
from hammer2_spec.findings import FINDINGS
from hammer2_spec.literal_findings import LITERAL_FINDINGS
from tests.support.paths import ROOT


def protocol_rows():
    return protocol.by_number(protocol_findings.load())


def find_again(number):
    return entries()[number].search()


def test_v_ids_do_not_depend_on_the_order_of_the_stored_rows():
    rows = protocol_findings.load()
    assert protocol.violations(rows[::-1]) == protocol.violations(rows)
    with pytest.raises(click.ClickException, match="disagree about: equal tids have equal content"):
        protocol.violations([row for row in rows if row.get("sentence") != "equal tids have equal content"])


@pytest.mark.slow
def test_the_pages_are_current(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(ROOT)
    there = {path.name: path.read_text(encoding="utf-8") for path in PAGES.iterdir()}
    assert there == pages(), "python tools/findings.py"


def in_one_line(text):
    return " ".join(rendering.MARKUP.sub(r"\1", text).split())


def printed(number):
    return in_one_line("\n".join(rendering.text(entries()[number])))


def written(name):
    return in_one_line((PAGES / f"{name}.md").read_text())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("number", "paragraph"),
    [
        ("F03", Evidence().repair),
        ("F21", original.REPLAY),
        ("P09", protocol.NOTATION["protocol"]),
        ("P21", protocol.NOTATION["tree"]),
        ("V01", protocol.mechanisms()["disable_on_disconnect"]),
    ],
)
def test_the_terminal_prints_the_paragraphs_that_a_page_leaves_out(number, paragraph):
    assert in_one_line(paragraph) in printed(number)
    assert in_one_line(paragraph) not in written(number)


@pytest.mark.slow
@pytest.mark.parametrize("number", ["F20", "P02"])
def test_the_terminal_prints_the_affected_properties_and_the_search(number):
    text = printed(number)
    assert [name for name in stored_needs()[number]["fail"] if name.removesuffix(".") not in text] == []
    assert efforts()[number]["seen"] in text
    assert f"findings {number} --reproduce" in text


@pytest.mark.parametrize(("rule", "detail"), [("It holds (C50).", ""), (CONTRACTS, "It holds (C50).")])
def test_a_violation_continues_the_sentence_of_its_rule(rule, detail):
    violation = Violation(rule, "resize", detail)
    assert str(violation) == "It holds (C50); violated after resize"
    assert violation.rule == rule


def test_every_invariant_that_the_original_violates_has_a_description() -> None:
    broken = {row["sentence"] for number, row in protocol_rows().items() if number not in PROTOCOL_FINDINGS}
    assert broken == {*LITERAL_FINDINGS}


def test_every_repair_has_a_stored_list_of_affected_properties() -> None:
    assert list(stored_needs()) == needs.numbers(), "python tools/needs.py"
    for number, kept in stored_needs().items():
        rules = tuple(name.removesuffix(".") for name in kept["fail"])
        assert efforts()[number]["breaks"].startswith(rules) or number in PROTOCOL_FINDINGS
        if number in PROTOCOL_FINDINGS:
            assert protocol_rows()[number]["sentence"].rpartition(": ")[2] in kept["fail"]


@pytest.mark.long
@pytest.mark.parametrize("number", ["F31", "P22", "P26"])
def test_the_stored_affected_properties_are_reproduced(number: str) -> None:
    assert needs.search_needs(number) == stored_needs()[number]


@pytest.mark.parametrize(("changes", "status"), [({}, 0), ({"fail": ["something else"]}, 1)])
def test_needs_check_reports_a_difference_without_writing(
    monkeypatch: pytest.MonkeyPatch, changes: dict[str, list[str]], status: int
) -> None:
    before = needs.STORED.read_text()
    monkeypatch.setattr(needs, "search_needs", lambda number: stored_needs()[number] | changes)
    assert CliRunner().invoke(needs.main, ["F31", "--check"]).exit_code == status
    assert needs.STORED.read_text() == before


def test_a_counterexample_of_the_original_is_blocked_only_by_its_missing_mechanism() -> None:
    row = protocol_rows()["V01"]
    assert {"P05", "P06"} <= {*findings_needed_by(row["sentence"])}
    assert closes(row, "flush_before_ack")
    assert not closes(row, "exclusive_pass")


def test_every_finding_has_a_stored_search_effort() -> None:
    assert set(efforts()) == set(described()), f"python tools/findings.py --measure writes {EFFORT}"


@pytest.mark.long
@pytest.mark.parametrize("number", ["F05", "F20", "P08", "P16", "P24", "V05"])
def test_the_search_reproduces_the_stored_effort(number: str) -> None:
    kept = dict(efforts()[number])
    found = find_again(number)._asdict()
    assert kept.pop("cpu_seconds") > 0
    assert found == kept


def test_reproducing_a_redundant_repair_is_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(original, "evidence", lambda _: None)
    with pytest.raises(click.ClickException, match="believed_writes is not needed any more"):
        find_again("F20")


@pytest.mark.slow
def test_a_counterexample_that_differs_from_the_stored_one_is_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    stored = original.broken_without(original.current_matrix(), FINDINGS["F05"])
    other = stored[0]._replace(example=stored[-1].example)
    assert other != stored[0]
    monkeypatch.setattr(original, "broken_without", lambda *_: [other])
    with pytest.raises(click.ClickException, match="differs from the stored one"):
        find_again("F05")
