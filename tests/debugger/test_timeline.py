"""Test the timeline of a recorded run, and how the first differences between two runs are found."""

from collections.abc import Sequence
from typing import Any

import msgspec
import pytest
from syrupy.assertion import SnapshotAssertion

from labs.cluster.choices import Choice
from labs.cluster.outcome import Outcome
from labs.debugger.divergence import first_divergences, nearest_passing_run, owner
from labs.debugger.timeline import Timeline, is_fault, is_operation, message_to
from labs.debugger.worker_protocol import RecordedRun
from labs.traces.events import HARNESS, Event, Kind


def call(t: float, kind: Kind, src: str, dst: str, number: int, **more: Any) -> Event:
    return Event(t, kind, src, dst, number, more.pop("method", "Ping"), **more)


RUN = [
    Event(0.0, "start", "vs", text="viewserver"),
    Event(0.1, "serve", "vs"),
    call(0.2, "request", "pb-1", "vs", 1, body=["pb-1", 0]),
    call(0.3, "arrive", "pb-1", "vs", 1),
    Event(0.3, "log", "vs", text="view 1"),
    call(0.3, "reply", "pb-1", "vs", 1, body=[1, "pb-1", ""]),
    Event(0.35, "cut", "pb-1", "vs"),
    call(0.4, "return", "pb-1", "vs", 1),
    Event(0.5, "call", "ck-1", id=1, method="get", body={"key": "a"}),
    Event(0.6, "answer", "ck-1", id=1, method="get", body="x"),
]


def timeline(events: Sequence[Event], status: str = "passed") -> Timeline:
    return Timeline(RecordedRun(Outcome(1, status), list(events)))  # type: ignore[arg-type]


def test_events_with_the_same_time_are_one_moment(snapshot: SnapshotAssertion) -> None:
    run = timeline(RUN)
    assert [moment.time for moment in run.moments] == [0.0, 0.1, 0.2, 0.3, 0.35, 0.4, 0.5, 0.6]
    assert len(run.moments[3].events) == 3
    assert (
        "\n".join(f"{moment.time:.2f}  {run.words(event)}" for moment in run.moments for event in moment.events)
        == snapshot
    )
    assert (run.time(0), run.at(0)) == (-1.0, None)


def test_events_can_be_searched_forward_and_backward() -> None:
    run = timeline(RUN)
    assert run.forward(0, message_to("vs")) == 4
    assert run.forward(4, message_to("vs")) is None
    assert run.forward(0, message_to("pb-1")) == 6
    assert run.backward(8, is_fault) == 5
    assert run.forward(0, is_operation) == 7
    assert run.backward(7, is_operation) is None
    assert [run.at_time(time) for time in (-1, 0, 0.34, 0.35, 9)] == [0, 1, 4, 5, 8]


def test_repeated_questions_of_the_test_with_the_same_reply_are_left_out() -> None:
    def ask(t: float, number: int, answer: str) -> list[Event]:
        about = (HARNESS, "vs", number)
        return [
            call(t, "request", *about, method="GetView"),
            call(t, "arrive", *about, method="GetView"),
            call(t + 0.1, "reply", *about, method="GetView", body=answer),
            call(t + 0.1, "return", *about, method="GetView"),
        ]

    run = timeline([*ask(1, 1, "old"), *ask(2, 2, "old"), *ask(3, 3, "new"), *ask(4, 4, "new")])
    assert [(moment.time, [event.kind for event in moment.events]) for moment in run.moments] == [
        (1, ["request"]),
        (1.1, ["reply"]),
        (3, ["request"]),
        (3.1, ["reply"]),
    ]


def test_the_common_beginning_of_two_runs_is_found() -> None:
    assert timeline(RUN).same_until(timeline(RUN)) == 8
    assert timeline(RUN).same_until(timeline(RUN[:4])) == 3
    assert timeline(RUN).same_until(timeline([*RUN[:6], *RUN[7:]])) == 4


# --- the differences between two runs --------------------------------------------------------------------------------


def test_each_event_belongs_to_the_process_that_causes_it() -> None:
    assert [owner(event) for event in RUN] == ["vs", "vs", "pb-1", "vs", "vs", "vs", "the test", "pb-1", "ck-1", "ck-1"]


def test_the_first_difference_of_each_process_is_found() -> None:
    later = [Event(e.t + 1, e.kind, e.src, e.dst, e.id + 7, e.method, e.body, e.text) for e in RUN]
    assert first_divergences(timeline(RUN), timeline(later)) == []
    (ck, vs) = first_divergences(timeline([*RUN, Event(0.9, "log", "vs", text="more")]), timeline(RUN[:-1]))
    assert (vs.owner, vs.place, vs.event, vs.other_event) == ("vs", 9, Event(0.9, "log", "vs", text="more"), None)
    assert (ck.owner, ck.place, ck.event, ck.other_place) == ("ck-1", 8, RUN[-1], 7)


@pytest.mark.parametrize("needed", [0, 1, 17, 99])
def test_the_nearest_run_that_passes_lacks_one_choice(needed: int) -> None:
    choices = [Choice("delay of a > b", number, number / 10, 0.01, 0.0002) for number in range(100)]

    def play(kept: Sequence[Choice], outcome_only: bool) -> RecordedRun:
        failed = choices[needed] in kept
        return RecordedRun(
            Outcome(1, "failed" if failed else "passed").with_sim(choices=list(kept)), [] if outcome_only else RUN
        )

    found = nearest_passing_run(choices, play)
    assert found is not None
    assert found.choice == choices[needed]
    assert found.alone
    assert len(found.timeline.outcome.sim.choices) == 99
    assert len(found.timeline) == 8
    assert found.runs < 12


def test_sometimes_all_later_choices_must_be_left_out_as_well() -> None:
    choices = [Choice("storm", number, 1.0, ["cut", "a", "b"], []) for number in range(9)]

    def play(kept: Sequence[Choice], outcome_only: bool) -> RecordedRun:
        return RecordedRun(Outcome(1, "failed" if len(kept) > 4 else "passed").with_sim(choices=list(kept)))

    found = nearest_passing_run(choices, play)
    assert found is not None
    assert (found.choice.number, found.alone) == (4, False)
    assert found.timeline.outcome.sim.choices == choices[:4]


def test_a_run_that_fails_without_any_choice_has_no_nearest_run() -> None:
    assert nearest_passing_run([], lambda kept, outcome_only: RecordedRun(Outcome(1, "failed"))) is None


def test_a_search_finds_what_is_encoded_in_a_message_even_if_the_line_is_cut() -> None:
    entry = {"hex": msgspec.msgpack.encode(["x" * 150, ["Reconfigure", 2]]).hex()}
    run = timeline([call(0.1, "request", "a", "b", 1, method="Accept", body=[entry])])
    (event,) = run.moments[0].events
    assert "Reconfigure" not in run.words(event)
    assert run.mentions(event, "Reconfigure")
