"""The page of a class, in a real browser."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from labs.grade.ledger.suggested_commands import CommandBuilder
from labs.grade.output import class_page
from tests.browser import browser, page
from tests.grade.test_gradebook_export import grade, ran, result

__all__ = ["browser", "page"]


def html_of(*grades):
    return class_page.page(result(*grades), [], CommandBuilder(Path("grades")))


def shown(page, heading):
    """Return the cells of the table below a heading."""
    rows = page.locator(f"h2:text('{heading}') ~ div").first.locator("tbody tr")
    return [[text.strip() for text in row.locator("th, td").all_inner_texts()] for row in rows.all()]


@pytest.mark.slow
def test_a_team_is_named_and_its_submission_counts_once(page):
    failed = {"tests": [ran("failed", essential=True)], "digest": "x"}
    grades = [
        grade("1", team="<Red>", **failed),
        grade("2", 2, tests=[ran("passed")], digest="y"),
        grade("3", team="<Red>", **failed),
        grade("4", outcome="missing", team="Blue"),
    ]
    page.set_content(html_of(*grades))
    page.get_by_role("button", name="Team").click()
    assert [row[:2] for row in shown(page, "All students")] == [
        ["2", ""],
        ["1", "<Red>"],
        ["3", "<Red>"],
        ["4", "Blue"],
    ]
    assert shown(page, "fail most often")[0][1] == "1 of 2"
    assert [row[0] for row in shown(page, "fail an essential test")] == ["<Red>: 1, 3"]
    assert [row[0] for row in shown(page, "Results of each test")] == ["<Red>: 1, 3", "2"]


@pytest.mark.parametrize(("status", "is_listed"), [("failed", True), ("skipped", False), ("inconclusive", False)])
def test_an_essential_test_without_a_verdict_is_not_listed_if_it_costs_nothing(status, is_listed):
    html = html_of(grade("1", tests=[ran(status, essential=True), ran("skipped")]))
    assert ("fail an essential test" in html) == is_listed


def test_pending_work_is_not_counted_as_0_and_work_without_a_row_is_no_student():
    others = grade("2", None, tests=[ran("failed")]), grade("zed", None, "refused", is_stray=True)
    html = html_of(grade("1", 2, tests=[ran("passed")]), *others)
    assert "lab1: 2 students" in html
    assert "<b>2 to 2</b>" in html
    assert "<b>1</b>pending" in html
    assert "<b>0</b>" not in html
    assert "fail most often" not in html


def test_the_report_with_hidden_tests_is_marked():
    tests = [
        replace(ran("failed", name), report=f"runs/1/{run}/report.html") for run, name in enumerate(["a", "/h"], 1)
    ]
    html = html_of(grade("1", tests=tests))
    assert (">run 1</a>" in html, ">run 2 (hidden tests: do not send)</a>" in html) == (True, True)


@pytest.mark.slow
def test_points_are_sorted_as_numbers(page):
    page.set_content(html_of(*(grade(str(name), points) for name, points in enumerate([1.5, 10, None, 1.25, 0]))))
    page.get_by_role("button", name="Points").click()
    assert [row[1] for row in shown(page, "All submissions")] == ["none", "0", "1.25", "1.5", "10"]


@pytest.mark.slow
def test_the_results_of_each_test_have_names_and_whole_titles(page):
    page.set_content(html_of(replace(grade("1", tests=[ran("failed", "a long title " * 7)]), name="Ann Lee")))
    assert shown(page, "Results of each test")[0][0] == "1 Ann Lee"
    assert page.locator(".map .t span").evaluate("title => title.scrollHeight <= title.clientHeight")


@pytest.mark.slow
def test_a_long_remark_is_not_cut_on_a_phone(page):
    page.set_viewport_size({"width": 360, "height": 640})
    page.set_content(html_of(grade("1", note="a long remark " * 40)))
    remark = page.locator(".note-cell div")
    assert remark.evaluate("cell => cell.scrollHeight <= cell.clientHeight")
    assert remark.evaluate("cell => cell.getBoundingClientRect().right") <= 360
