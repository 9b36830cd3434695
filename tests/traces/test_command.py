"""Test `lab trace`: its output, its filters, `--follow`, and the files for other programs."""

import re
import threading
import time
from contextlib import closing
from itertools import pairwise
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Final

import msgspec
import pytest
from click.testing import CliRunner
from syrupy.assertion import SnapshotAssertion

from labs import cli
from labs.course import inherited_course
from labs.runner.options import TestOptions as Options
from labs.scoring.results import Failure
from labs.screen import run_command
from labs.support.exit_status import BadUsage
from labs.traces import perfetto, shiviz, story_traces
from labs.traces.causality import lane, vector_clocks
from labs.traces.events import FILE, HARNESS, Event, Header, RunVerdict, write
from labs.traces.recorder import Recorder
from tests.commands import ROOT

HEADER: Final = Header(world="process", package="lab1_pbservice", test="test_x", suite="pbservice", seed=7)


def call(start: float, number: int, src: str, dst: str, method: str, params: object, reply: object) -> list[Event]:
    """Return the events of a call with a reply."""
    who = (src, dst, number, method)
    return [
        Event(start, "request", *who, params),
        Event(start + 0.01, "arrive", *who),
        Event(start + 0.02, "reply", *who, reply),
        Event(start + 0.03, "return", *who),
    ]


EVENTS: Final = [
    Event(0.0, "start", "vs", text="viewserver"),
    Event(0.1, "serve", "vs"),
    Event(0.2, "start", "pb-1", text="pbserver"),
    *call(0.3, 1, "pb-1", "vs", "Ping", ["pb-1", 0], [1, "pb-1", ""]),
    Event(0.4, "log", "pb-1", text="view 1 \x1b[31mred"),
    *call(0.5, 2, HARNESS, "vs", "GetView", [], [1, "pb-1", ""]),
    Event(0.6, "call", "ck-1", id=1, method="put", body={"key": "k", "value": "v"}),
    *call(0.7, 3, "ck-1", "pb-1", "Write", [17, 1, "k", "v", False], ["Done"]),
    Event(0.8, "answer", "ck-1", id=1, method="put"),
    Event(0.9, "tap", "pb-1", "vs", text="request lost"),
    Event(1.0, "request", "pb-1", "vs", 4, "Ping", ["pb-1", 5]),
    Event(1.0, "lose request", "pb-1", "vs", 4, "Ping"),
    Event(1.1, "fail", "pb-1", "vs", 4, "Ping", text="lost"),
    Event(1.2, "request", HARNESS, "p0", 5, "Status", [7]),
    Event(1.2, "arrive", HARNESS, "p0", 5, "Status"),
    Event(1.3, "reply", HARNESS, "p0", 5, "Status", text="no such thing"),
    Event(1.3, "return", HARNESS, "p0", 5, "Status"),
    Event(1.4, "request", "ck-1", "vs", 6, "Query", [3]),
    Event(1.5, "pause", "vs"),
    Event(1.6, "resume", "vs"),
    Event(1.7, "kill", "pb-1"),
    Event(1.8, "verdict", text="expected 1", body=RunVerdict("failed", "at test_x.py:1: x", [1])),
]


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("run") / "pbservice" / "test_x"
    folder.mkdir(parents=True)
    write(folder / FILE, HEADER, EVENTS)
    return folder


def lab(*words: object) -> str:
    """Run `lab trace` without a terminal, and return its output. Raises `BadUsage`."""
    result = CliRunner().invoke(cli.lab, ["trace", *map(str, words)], standalone_mode=False)
    if result.exception is not None:
        raise result.exception
    assert (result.return_value, result.stderr) == (0, "")
    return result.stdout


def test_a_trace_is_printed_in_columns(folder: Path, snapshot: SnapshotAssertion) -> None:
    lines = lab(folder).splitlines()
    assert len(lines) == len(EVENTS)
    assert r"\x1b[31m" in lines[7], "a server's control characters should be escaped"
    assert "\n".join(lines) == snapshot
    assert {line.index("→") for line in lines if "→" in line} == {29}


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        (["--server", "ck-1"], [12, 13, 14, 15, 16, 17, 26]),
        (["--server", "ck-1", "--server", "p0"], [12, 13, 14, 15, 16, 17, 22, 23, 24, 25, 26]),
        (["--method", "write"], [13, 14, 15, 16]),
        (["--kind", "operation"], [12, 17]),
        (["--kind", "fault"], [18, 27, 28, 29]),
        (["--kind", "fail", "--kind", "log"], [7, 21]),
        (["--key", "k"], [12, 13, 14, 15, 16, 17]),
        (["--key", "K"], []),
        (["--view", "0"], [3, 4, 5, 6]),
        (
            ["--view", "1"],
            [3, 4, 5, 6, 8, 9, 10, 11, 13, 14, 15, 16],
        ),  # the trace of a Write has no field names, so the number 1 in it could be a view
        (["--seq", "7"], [22, 23, 24, 25]),
        (["--config", "3"], [26]),
        (["--value", "17"], [13, 14, 15, 16]),
        (["--value", "red"], [7]),
        (["--after", "0.6", "--before", "0.71"], [12, 13, 14]),
        (["--brief", "--before", "0.8"], [0, 1, 2, 3, 5, 7, 12, 13, 15, 17]),
        (["--causes", "3"], [12, 13]),
        (["--effects", "3", "--kind", "message"], [13, 14, 15, 16, 19, 20, 21, 26]),
        (["--key", "k", "--causes", "6"], [12, 13, 14, 15, 16, 17]),
    ],
)
def test_filters(folder: Path, words: list[str], expected: list[int]) -> None:
    everything = lab(folder).split("\n")
    wanted = [" ".join(everything[place].split()) for place in expected]
    assert [" ".join(line.split()) for line in lab(folder, *words).splitlines()] == wanted


def test_several_traces_are_listed(folder: Path, tmp_path: Path) -> None:
    for name in ("test_a", "test_b"):
        (tmp_path / name).mkdir()
    write(tmp_path / "test_a" / FILE, HEADER, EVENTS)
    write(tmp_path / "test_b" / FILE, HEADER, EVENTS[:3])
    first, second, last = lab(tmp_path).splitlines()
    assert re.search(r"test_a/trace.jsonl +failed$", first)
    assert re.search(r"test_b/trace.jsonl +without a verdict$", second)
    assert last == "2 traces. Name one of them to see it."


@pytest.mark.parametrize(
    ("words", "complaint"),
    [
        (["no-such-place"], "there is no no-such-place. Name a trace, a folder, or a run in runs."),
        ([ROOT / "docs"], "there is no trace.jsonl in"),
        ([ROOT / "setup.cfg"], "is not a trace. Line 1 is not a valid Header"),
        (["FOLDER", "--causes", "99"], "--causes: there is no message #99 in this trace"),
        (["FOLDER", "--follow", "--causes", "1"], "--follow cannot be used with --causes"),
        (["FOLDER", "--perfetto", "/nowhere/x"], "cannot write /nowhere/x: No such file or directory"),
        (["FOLDER", "--kind", "mesage"], "there is no kind of event 'mesage'"),
    ],
)
def test_bad_usage_is_one_line(folder: Path, words: list[object], complaint: str) -> None:
    with pytest.raises(BadUsage, match=re.escape(complaint)) as raised:
        lab(*(folder if word == "FOLDER" else word for word in words))
    assert "\n" not in str(raised.value)


def test_a_growing_trace_is_followed_until_its_verdict(tmp_path: Path) -> None:
    with closing(Recorder(HEADER, tmp_path / FILE)) as recorder:

        def grow() -> None:
            for event in EVENTS[1:]:
                recorder.add(event)
                recorder.flush()
                time.sleep(0.01)

        recorder.add(EVENTS[0])
        recorder.flush()
        growing = threading.Thread(target=grow)
        growing.start()
        printed = lab(tmp_path, "--follow", "--brief")
        growing.join()
    assert len(printed.splitlines()) == len(lab(tmp_path, "--brief").splitlines()) > 15


# --- ShiViz ----------------------------------------------------------------------------------------------------------


def test_the_first_line_of_a_shiviz_log_is_a_pattern_for_the_others(folder: Path, tmp_path: Path) -> None:
    assert lab(folder, "--shiviz", tmp_path / "log").startswith(f"{len(EVENTS)} events in ")
    pattern, delimiter, rest = (tmp_path / "log").read_text().split("\n", 2)
    assert delimiter == ""
    found = list(re.finditer(pattern.replace("(?<", "(?P<"), rest))  # named groups have another syntax in JavaScript
    assert "".join(each[0] + "\n" for each in found) == rest, "a part of the log does not match"
    assert len(found) == len(EVENTS)
    expected = [{name.replace(" ", "-"): count for name, count in clock.items()} for clock in vector_clocks(EVENTS)]
    assert [msgspec.json.decode(each["clock"]) for each in found] == expected
    counts: dict[str, int] = {}
    for each in found:
        counts[each["host"]] = counts.get(each["host"], 0) + 1
        assert msgspec.json.decode(each["clock"])[each["host"]] == counts[each["host"]]
    assert set(counts) == {lane(event).replace(" ", "-") for event in EVENTS}


def test_the_text_of_an_event_cannot_break_the_shiviz_log() -> None:
    nasty = Event(0.0, "log", "a", text='x {"b":1}\nb {"b":7}\u2028y')
    assert list(shiviz.lines([nasty]))[2:] == ['a {"a":1}', '0.000000 log x {"b":1}\\nb {"b":7}\\u2028y']


# --- Perfetto --------------------------------------------------------------------------------------------------------

NUMBERS: Final = {"ts", "dur", "pid", "tid"}
FIELDS: Final[dict[str, set[str]]] = {
    "X": {"name", "cat", "ts", "dur", "pid", "tid", "args"},
    "i": {"name", "s", "ts", "pid", "tid", "args"},
    "s": {"name", "cat", "id", "ts", "pid", "tid"},
    "f": {"name", "cat", "id", "ts", "pid", "tid", "bp"},
    "b": {"name", "cat", "id", "ts", "pid", "tid", "args"},
    "e": {"name", "cat", "id", "ts", "pid", "tid", "args"},
    "M": {"name", "pid", "tid", "args"},
}
"""The fields that Chrome's trace event format requires for each phase."""


def check_perfetto(document: dict[str, Any]) -> list[dict[str, Any]]:
    """Check that a document follows the trace event format, and return its items."""
    items: list[dict[str, Any]] = document["traceEvents"]
    slices = [item for item in items if item["ph"] == "X"]
    for item in items:
        assert set(item) == {"ph", *FIELDS[item["ph"]]}, item
        assert all(isinstance(item[each], int) and item[each] >= 0 for each in NUMBERS & set(item)), item
        assert item["ph"] != "i" or item["s"] in ("g", "p", "t")
    for thread in {(each["pid"], each["tid"]) for each in slices}:
        spans = sorted(
            (each["ts"], -each["dur"])
            for each in slices
            if (each["pid"], each["tid"]) == thread and each["cat"] != "process"
        )
        assert all(start - length <= later for (start, length), (later, _) in pairwise(spans)), "slices overlap"
    for phases, key in ((("s", "f"), "id"), (("b", "e"), "id")):
        begun = {item[key]: item for item in items if item["ph"] == phases[0]}
        for item in items:
            if item["ph"] == phases[1]:
                begin = begun[item[key]]
                assert (begin["name"], begin["cat"]) == (item["name"], item["cat"])
                assert begin["ts"] <= item["ts"]
    starts = {}
    for item in items:
        if item["ph"] in ("s", "f"):
            (starts[item["id"], item["ph"]],) = (
                each["ts"]
                for each in slices
                if (each["pid"], each["tid"]) == (item["pid"], item["tid"])
                and each["ts"] <= item["ts"] < each["ts"] + each["dur"]
            )
    for arrow, _ in starts:
        assert starts[arrow, "s"] <= starts[arrow, "f"], "Perfetto draws an arrow from the slice that starts first"
    return items


def test_perfetto(folder: Path, tmp_path: Path) -> None:
    lab(folder, "--perfetto", tmp_path / "out.json")
    document = msgspec.json.decode((tmp_path / "out.json").read_bytes())
    items = check_perfetto(document)
    assert document["displayTimeUnit"] == "ms"

    def named(name: str, ph: str) -> list[dict[str, Any]]:
        return [item for item in items if item["name"] == name and item["ph"] == ph]

    processes = {item["pid"]: item["args"]["name"] for item in named("process_name", "M")}
    assert sorted(processes.values()) == sorted(["vs", "pb-1", "ck-1", "p0", HARNESS, "the network"])
    asked, answered = named("Write", "X")
    assert (processes[asked["pid"]], asked["ts"], asked["dur"]) == ("ck-1", 700_000, 30_000)
    assert (processes[answered["pid"]], answered["ts"], answered["dur"]) == ("pb-1", 710_000, 10_000)
    assert asked["args"] == {
        "id": 3,
        "to": "pb-1",
        "request": 'Write(17, 1, "k", "v", false)',
        "reply": "Write: Done()",
    }
    assert [(processes[item["pid"]], item["ts"]) for item in named("return Write", "X")] == [("ck-1", 730_000)]
    assert len(named("request", "s")) == len(named("request", "f")) == 4
    assert len(named("reply", "s")) == len(named("reply", "f")) == 4
    assert [processes[item["pid"]] for item in named("tap pb-1 > vs", "i")] == ["the network"]
    assert [item["ts"] for item in named("put", "b") + named("put", "e")] == [600_000, 800_000]
    (paused,) = named("paused", "X")
    assert (paused["ts"], paused["dur"]) == (1_500_000, 100_000)
    assert len(named("lose request Ping", "i")) == 1
    assert [item["s"] for item in items if item["name"].startswith("verdict failed")] == ["g"]


def test_perfetto_of_overlapping_and_broken_calls() -> None:
    def many(number: int) -> list[Event]:
        return call(number * 0.005, number, "a", "b", "M", [], [])

    events = sorted((event for number in range(1, 20) for event in many(number)), key=lambda event: event.t)
    events += [
        Event(9.0, "arrive", "a", "b", 77, "M"),
        Event(9.0, "return", "a", "b", 77, "M"),
    ]  # the beginning of the trace was cut off
    doubled = [Event(9.5 + each, "arrive", "a", "b", 78, "M") for each in (0.1, 0.4)]
    events += [Event(9.5, "request", "a", "b", 78, "M"), doubled[0], Event(9.7, "reply", "a", "b", 78, "M")]
    events += [Event(9.8, "return", "a", "b", 78, "M"), doubled[1]]
    items = check_perfetto(perfetto.document(HEADER, events))
    assert sum(item.get("cat") in ("call", "answer") for item in items) == 2 * 19 + 3


# --- the trace of a story --------------------------------------------------------------------------------------------


def save(folder: Path, text: str) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    write(folder / FILE, HEADER, [*EVENTS[:-1], Event(1.8, "verdict", text=text, body=RunVerdict("failed"))])


@pytest.fixture
def runs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(story_traces, "runs_folder", lambda: tmp_path / "runs")
    return tmp_path / "runs"


@pytest.mark.parametrize("words", [[], ["--follow"], ["--kind", "verdict"]])
def test_without_an_argument_the_shown_failure_is_printed(runs: Path, tmp_path: Path, words: list[str]) -> None:
    save(tmp_path / "shown", "the shown one")
    save(tmp_path / "shown/recorded", "a newer one")
    story_traces.note_shown(str(tmp_path / "shown"))
    assert lab(*words).endswith("the shown one\n")


def test_without_a_shown_failure_the_message_says_what_to_do(runs: Path, tmp_path: Path) -> None:
    story_traces.note_shown(str(tmp_path / "gone"))
    with pytest.raises(BadUsage, match=r"has no trace in .*gone\. Run its test again"):
        lab()
    story_traces.note_shown("")
    with pytest.raises(BadUsage, match="has shown no failure"):
        lab()


@pytest.mark.parametrize(
    ("rerun", "in_results", "expected"),
    [
        ("simplest/7", "simplest/7", "second"),
        ("recorded", "recorded", "second"),
        ("recorded", "", "first"),
        ("simplest/7", None, "second"),
    ],
)
def test_a_failure_with_two_traces_appears_once(
    tmp_path: Path, rerun: str, in_results: str | None, expected: str
) -> None:
    """The results name the run's earlier place, because it has been moved."""
    save(tmp_path / "paxos/test_a", "first")
    save(tmp_path / "paxos/test_a" / rerun, "second")
    if in_results is not None:
        attempt = {"failure": {"folder": str(Path("/elsewhere/paxos/test_a", in_results))}}
        (tmp_path / "attempts.jsonl").write_bytes(msgspec.json.encode(attempt) + b"\n")
    assert lab(tmp_path).endswith(f"{expected}\n")
    assert lab(tmp_path / "paxos/test_a" / FILE).endswith("first\n")
    save(tmp_path / "paxos/test_b", "another failure")
    assert lab(tmp_path).endswith("\n2 traces. Name one of them to see it.\n")


@pytest.mark.parametrize(
    ("options", "is_noted"),
    [
        ({"watched": True}, True),
        ({"out": Path("run")}, True),
        ({"watched": True, "out": Path("run")}, False),
        ({"is_grading": True, "out": Path("run")}, False),
    ],
)
def test_only_a_screen_that_the_user_sees_replaces_the_shown_failure(
    runs: Path, tmp_path: Path, options: dict[str, Any], is_noted: bool
) -> None:
    for name in ("old", "new"):
        save(tmp_path / name, name)
    story_traces.note_shown(str(tmp_path / "old"))
    attempt = SimpleNamespace(failure=Failure("it fails", 1, "", str(tmp_path / "new")))
    run_command._note_shown(SimpleNamespace(options=Options(course=inherited_course(), **options), failed=[attempt]))
    assert lab().endswith("new\n" if is_noted else "old\n")
