"""The page of results takes its figures from the stored records."""

import pytest

import results
from hammer2_oracle.selfcheck.claims.evidence import KEPT, Record, read
from hammer2_oracle.selfcheck.verify.steps import level, present_name


def page_with(summary, outcome="passed"):
    return results.page([Record("recorded-original", [], "", "", outcome, summary, 4.8, {}, version="7.1")])


def test_every_step_with_a_stored_result_has_one_row_under_the_heading_of_its_kind():
    sections = results.TEMPLATE.read_text().split("\n## ")[1:]
    rows = [(name, section.splitlines()[0]) for section in sections for name in results.ROW.findall(section)]
    assert set(rows) <= {(step.name, step.kind.value) for step in level()}
    assert len(set(rows)) == len(rows) > 0
    assert {name for name, _ in rows} >= {present_name(record.step) for record in read(KEPT)}


def test_figures_and_the_version_come_from_the_record():
    page = page_with("1,234 records: 1,234 agreed, 0 diverged")
    assert "| `recorded-original` | 1,234 " in page
    assert "version 7.1" in page
    assert "| `survival` | | no stored result | |" in page


def test_a_failed_step_shows_no_result():
    assert "| `recorded-original` | | **failed** | |" in page_with("1 record: 1 diverged", "failed")


def test_a_missing_figure_is_an_error():
    with pytest.raises(LookupError, match="recorded-original does not say"):
        page_with("other words")
