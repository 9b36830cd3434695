"""Test how the report draws a state table and a story. Both are made up, because the scripts know no lab."""

import gzip
from base64 import b64encode
from pathlib import Path
from typing import Final

import msgspec
import pytest
from playwright.sync_api import Page

from labs.report.collect_results import gather
from labs.report.columnar_trace import columns
from labs.report.headless_browser import wait_for_redraw
from labs.report.show_command import write
from labs.traces import events
from labs.traces.events import HARNESS, Event, Header

pytestmark = pytest.mark.slow


MARKUP: Final = "<img src=x>"
EVENTS: Final = [
    Event(0.0, "start", "a"),
    Event(0.0, "start", "b"),
    Event(0.1, "request", HARNESS, "a", 1, "Store", ["x"]),
    Event(0.1, "arrive", HARNESS, "a", 1, "Store"),
    Event(0.2, "request", "a", "b", 2, "Copy", ["x"]),
    Event(0.2, "arrive", "a", "b", 2, "Copy"),
    Event(0.3, "request", HARNESS, "a", 3, "Poll"),
    Event(0.4, "cut", "a", "b"),
    Event(2.0, "verdict", text='"x" is lost', body={"status": "failed"}),
]
STORY: Final = {"end": 2.0, "lines": [{"t": 0.1, "calls": [1]}, {"t": 0.2, "calls": [2]}]}
TABLE: Final = {
    "title": MARKUP,
    "legend": MARKUP,
    "rows": ["a", "b"],
    "columns": [MARKUP, *range(300)],
    "changes": [
        *([3, "a", index, {"text": "x", "colour": 21}] for index in range(300)),
        [5, "b", 100, {"text": MARKUP, "mark": "strong", "detail": MARKUP}],
    ],
    "roles": [[3, "a", "leads", "head of chain 1"]],
}


@pytest.fixture
def report(page: Page, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Page:
    """The report with this story and table."""
    header, trace = Header(world="sim", package="chain"), tmp_path / "trace.jsonl"
    packed = msgspec.json.encode({"header": header, "columns": columns(EVENTS), "story": STORY, "table": TABLE})
    monkeypatch.setattr("labs.report.page.pack", lambda *_: b64encode(gzip.compress(packed)).decode())
    events.write(trace, header, EVENTS)
    page.goto(write(tmp_path / "trace.html", gather(trace)).as_uri())
    page.evaluate("report.ready")
    wait_for_redraw(page)
    return page


def test_the_table_opens_at_the_failure_and_moves_through_time(report: Page) -> None:
    assert report.inner_text(".timeline output") == "at 2.0000 s, the failure"
    assert report.locator(".grid thead th").all_inner_texts() == [MARKUP, "0", "…", "99", "100", "101", "…", "299"]
    assert report.inner_text(".cell.strong.changed") == MARKUP
    assert report.locator("img").count() == 0
    report.get_by_role("slider").fill("0")
    assert report.locator(".cell").count() == 0
    report.locator(".story button").first.click()
    assert report.locator(".cell").all_inner_texts() == ["x", "x"]
    report.get_by_label("the next change").click()
    assert "b gets Copy from a" in report.inner_text(".cause")
    assert report.evaluate("report.diagram.state.moment") == 5


def test_the_picture_reaches_the_failure_and_labels_the_story(report: Page) -> None:
    view = report.evaluate("report.diagram.view")
    assert view["from"] < 0.1 < 2.0 < view["until"]
    assert report.evaluate("report.diagram.painter.tags.map((tag) => tag.letter + tag.text)") == ["BCopy", "AStore"]
    assert report.evaluate("report.diagram.painter.drawn.arrows") == 2, "the test's other call stays hidden"
    painter = "report.diagram.painter"
    covered = f"{painter}.strips.filter((each) => each.bottom > {painter}.line(each.band.lane))"
    assert report.evaluate(f"{covered}.map((each) => each.band.text)") == ["head of chain 1"], "a cut covers no lane"
