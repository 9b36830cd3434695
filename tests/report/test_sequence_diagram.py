"""Test the sequence diagram of a story. Most stories are made up, so that their choice of lines does not matter."""

import re
from collections.abc import Callable, Sequence
from itertools import combinations
from pathlib import Path
from typing import Any, Final

import pytest
from playwright.sync_api import Page

from labs.report.collect_results import gather
from labs.report.sequence_diagram import diagram_of
from labs.report.show_command import write
from labs.story.build_story import Story, story_of
from labs.story.lines import Line
from labs.traces import events
from labs.traces.events import HARNESS, Event, Header
from tests.report.test_report import HOSTILE, old_primary, show

WINDOW: Final = (1400, 900)
GROUPS: Final = [f"kv-{group}-{number}" for group in (100, 101, 102) for number in range(3)]
STARTS: Final = [
    Event(0.0, "start", "sm-0", text="shardmaster"),
    *(Event(0.0, "start", name, text="shardkv") for name in GROUPS),
    Event(0.0, "start", "ck-1", text="clerk"),
]

Open = Callable[[Header, list[Event], Sequence[Line] | None], Page]


def message(src: str, *dst: str, **fields: Any) -> Line:
    """Return the line of a message."""
    usual: dict[str, Any] = {"time": 1.0, "text": f"{src} → {' '.join(dst)}: Op()", "label": "Op()", "kind": "message"}
    return Line(src=src, dst=dst, **usual | fields)


@pytest.fixture
def opened(page: Page, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Open:
    """A function that opens the report of a trace, with the given lines or with its own story."""

    def open_(header: Header, found: list[Event], lines: Sequence[Line] | None) -> Page:
        if lines is not None:
            story = Story(end=found[-1].t, lines=lines)
            monkeypatch.setattr("labs.report.page.story_of", lambda *_: story)
        events.write(tmp_path / "trace.jsonl", header, found)
        page.set_viewport_size({"width": WINDOW[0], "height": WINDOW[1]})
        show(page, write(tmp_path / "trace.html", gather(tmp_path / "trace.jsonl")))
        return page

    return open_


def old_primary_story() -> list[Line]:
    """Return a story of the trace `old_primary`."""
    return [
        message("pb-1", "vs", time=0.1, calls=(1,), event=4),
        Line(time=0.2, text="pb-1 cannot call vs", kind="fault", event=9, dst=("pb-1", "vs")),
        Line(time=0.8, text="vs writes: view 3", event=12, dst=("vs",)),
        message("ck-1", "pb-1", time=0.9, calls=(3,), event=14),
        message("pb-1", "ck-1", time=0.905, event=18, kind="failure"),
    ]


# --- the layout ------------------------------------------------------------------------------------------------------


def test_only_the_servers_of_the_story_have_lanes() -> None:
    diagram = diagram_of([message("ck-1", "kv-100-1"), message(HARNESS, "sm-0")], STARTS)
    assert [lane.name for lane in diagram.lanes] == ["the test", "ck-1", "sm-0", "kv-100-1"]
    assert [row.text for row in diagram.rows] == ["Op()", "Op()"]


def test_servers_keep_their_lanes_and_clerks_share_one_if_there_are_too_many() -> None:
    clerks = [Event(0.0, "start", name, text="clerk") for name in ("ck-2", "reader")]
    lines = [message(name, "kv-100-0") for name in ("ck-1", "ck-2", "reader", HARNESS)]
    few = diagram_of([*lines, message("kv-100-0", *GROUPS[1:6])], STARTS + clerks)
    assert [lane.name for lane in few.lanes] == ["the test", "ck-1", "ck-2", "reader", *GROUPS[:6]]
    many = diagram_of([*lines, message("kv-100-0", *GROUPS[1:])], STARTS + clerks)
    assert [lane.name for lane in many.lanes] == ["the test", "clerks", *GROUPS]
    assert [row.text for row in many.rows] == ["ck-1: Op()", "ck-2: Op()", "reader: Op()", "Op()", "Op()"]


def test_peers_that_only_call_each_other_keep_their_lanes() -> None:
    peers = [f"px-{number}" for number in range(9)]
    diagram = diagram_of([message("px-1", *peers)], [])
    assert [lane.name for lane in diagram.lanes] == peers
    arrow = diagram.rows[0].arrow
    assert arrow
    assert arrow.loop
    assert [tip.direction for tip in arrow.tips] == [-1, 1, 1, 1, 1, 1, 1, 1]


def test_a_lane_is_dead_from_the_kill_to_the_next_start() -> None:
    found = [
        Event(0.0, "start", "a"),
        Event(1.0, "request", "a", "b"),
        Event(1.0, "kill", "a"),
        Event(2.0, "start", "a"),
    ]
    lines = [
        message("a", "b", event=1),
        Line(time=1.0, text="a is killed", kind="death", event=2, dst=("a",)),
        message("a", "b", time=3.0),
    ]
    diagram = diagram_of(lines, found)
    assert [row.dead_after for row in diagram.rows] == [set(), {diagram.lanes[0].x}, set()]


# --- in the browser --------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_each_line_of_the_story_is_one_row(opened: Open) -> None:
    header, found = old_primary()
    lines = story_of(header, found).lines
    page = opened(header, found, None)
    assert page.locator(".story .time").all_inner_texts() == [f"{line.time:.4f}" for line in lines]
    for row, line in zip(page.locator(".story button").all(), lines, strict=True):
        assert row.locator(".text").text_content() in (line.label, line.text)
        assert row.locator(".tip").count() == (len(line.dst) if line.src else 0)


@pytest.mark.slow
def test_an_arrow_goes_from_the_lane_of_its_sender_to_that_of_its_receiver(opened: Open) -> None:
    page = opened(*old_primary(), old_primary_story())
    middles = {}
    for head in page.locator(".lanes b").all():
        box = head.bounding_box()
        assert box
        middles[head.inner_text()] = box["x"] + box["width"] / 2
    assert list(middles) == ["ck-1", "vs", "pb-1"]
    ends = page.locator(".story .failure .shaft").evaluate(
        "(shaft) => { const {left, right} = shaft.getBoundingClientRect(); return [left, right]; }"
    )
    assert ends == pytest.approx([middles["ck-1"], middles["pb-1"]], abs=4)


@pytest.mark.slow
def test_a_click_on_a_row_moves_the_table_there(opened: Open) -> None:
    page = opened(*old_primary(), old_primary_story())
    rows, current = page.locator(".story button"), page.locator(".story [aria-current] .time")
    assert page.inner_text(".timeline output").endswith("the failure")
    assert current.inner_text() == "0.9050"
    rows.first.click()
    assert page.inner_text(".timeline output") == "at 0.1040 s", "the table shows the effect of the reply"
    assert current.inner_text() == "0.1000"
    assert page.evaluate("scrollY") == 0
    page.keyboard.press("ArrowDown")
    assert page.inner_text(".timeline output") == "at 0.2000 s"
    page.get_by_role("slider").fill("0")
    assert current.count() == 0
    rows.last.press("Enter")
    assert page.inner_text(".timeline output").endswith("the failure")


def long_story() -> list[Line]:
    """Return 25 lines on 10 lanes, whose labels are too long for their rows."""
    label = 'Op(client=…679, seq=1, "k", "D", append=true, route=2) → WrongGroup'
    lines = [message("ck-1", name, label=label, text=f"ck-1 → {name}: {label}") for name in GROUPS * 3][:22]
    lines[3] = lines[3]._replace(needed=("Op from ck-1 to kv-101-0 takes 18.8 ms",))
    cut = Line(time=1.0, text="cut until 2.9241 s: ck-1 → kv-100-0,1,2 and kv-101-0,1,2", kind="fault")
    return [cut, *lines, cut, message("kv-100-0", "ck-1", kind="failure")]


@pytest.mark.slow
def test_a_long_story_of_many_servers_fits_its_column(opened: Open) -> None:
    header, found = old_primary()
    page = opened(header, [*STARTS, *found], long_story())
    story = page.locator(".story")
    story.evaluate("(story) => { story.style.width = '620px'; }")
    assert story.evaluate("(story) => story.scrollWidth") == 620
    assert story.evaluate("(story) => story.scrollHeight") <= 560
    is_whole = "(parts) => parts.every((part) => part.scrollWidth <= part.clientWidth && part.offsetHeight < 20)"
    assert page.locator(".lanes b").evaluate_all(is_whole), "each name takes one line"
    assert page.locator(".one-line span + span").evaluate_all(is_whole), "each short outcome is visible"


@pytest.mark.slow
def test_long_names_of_lanes_do_not_overlap(opened: Open) -> None:
    page = opened(*old_primary(), [message("last-reader", *(f"guest-1-1{number}" for number in range(8)))])
    boxes = page.locator(".lanes b").evaluate_all("(names) => names.map((name) => name.getBoundingClientRect())")
    assert len(boxes) == 9
    for one, other in combinations(boxes, 2):
        assert one["right"] <= other["left"] or one["bottom"] <= other["top"] or other["bottom"] <= one["top"]


@pytest.mark.slow
def test_the_names_of_the_lanes_stay_visible_in_a_column_that_scrolls(opened: Open) -> None:
    header, found = old_primary()
    page = opened(header, [*STARTS, *found], long_story())
    offset = page.locator(".story").evaluate(
        """(story) => { const column = document.createElement("div");
          column.style = "height: 200px; overflow: auto";
          document.body.prepend(column);
          column.append(story);
          column.scrollTop = 150;
          return story.querySelector(".lanes").getBoundingClientRect().top - column.getBoundingClientRect().top; }"""
    )
    assert offset == 0


@pytest.mark.slow
def test_only_the_selected_row_unfolds(opened: Open) -> None:
    page = opened(*old_primary(), old_primary_story())
    page.locator(".story button").first.click()
    (unfolded,) = page.locator(".story .unfolded:visible").all_inner_texts()
    assert unfolded.startswith("pb-1 → vs: Op()\nrequest to vs: Ping(")
    assert "\nreply of vs: " in unfolded


@pytest.mark.slow
def test_a_fault_that_the_failure_needs_is_marked(opened: Open) -> None:
    lines = old_primary_story()
    lines[0] = lines[0]._replace(needed=("<i>Forward</i> is lost",))
    remarks = opened(*old_primary(), lines).locator(".story .needed .remark").all_inner_texts()
    assert remarks == ["The test passes without this: <i>Forward</i> is lost."]


@pytest.mark.slow
def test_the_texts_of_a_story_stay_text(opened: Open) -> None:
    lines = [message(text, f"pb {text}", text=text, label=text) for text in HOSTILE]
    lines += [Line(time=1.0, text=text, kind="death", dst=(text,)) for text in HOSTILE]
    page = opened(*old_primary(), lines)
    rows = page.locator(".story button").all()
    assert len(rows) == len(lines)
    for row in rows:
        row.click()
    assert page.evaluate("typeof stolen") == "undefined"
    assert page.locator("img, main script, [onload], [onerror]").count() == 0
    assert page.locator(".story .text").all_text_contents()[:3] == list(HOSTILE[:3])
    assert HOSTILE[1] in page.locator(".lanes b").all_text_contents()


@pytest.mark.slow
def test_a_run_without_a_story_has_no_sequence_diagram(opened: Open) -> None:
    page = opened(*old_primary(), [])
    assert page.locator(".story").count() == 0
    assert page.locator(".servers .grid").is_visible()


@pytest.mark.slow
def test_the_labels_of_the_timeline_are_on_the_lanes_of_the_senders(opened: Open) -> None:
    page = opened(*old_primary(), old_primary_story())
    tags = page.evaluate(
        """() => { const {painter} = report.diagram;
          return painter.tags.map(({letter, top, bottom}) =>
            [letter, painter.laneAt(top).name, painter.laneAt(bottom - 1).name]); }"""
    )
    assert sorted(tags) == [["A", "pb-1", "pb-1"], ["B", "ck-1", "ck-1"]]
    assert page.locator("[data-letter=B] .time").inner_text() == "0.9000"


@pytest.mark.slow
def test_the_timeline_names_the_server_that_answered_only_if_the_story_does(opened: Open) -> None:
    page = opened(*old_primary(), old_primary_story())
    assert page.inner_text(".explains").startswith("pb-1 gave the answer at 0.903 s")
    page = opened(*old_primary(), [Line(time=0.905, text='ck-1 gets "1"', kind="failure", event=18, dst=("ck-1",))])
    assert page.locator(".explains").is_hidden()


@pytest.mark.slow
def test_any_label_of_a_role_fits_the_sentences_about_the_server_that_answered(opened: Open) -> None:
    header, found = old_primary()
    found = [event for event in found if not (event.method == "Ping" and event.id == 2)]  # the acknowledgement
    text = opened(header, found, old_primary_story()).inner_text(".explains")
    assert re.search(r"\. Its state at that time: told to be primary of view \d\.", text), text
