"""Test the story of a failed run: which events it tells, and that it claims nothing that the trace does not show."""

import re
from typing import Any

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from labs.story import build_story
from labs.story.abbreviate_messages import shortened
from labs.traces.event_text import NamedMessage, is_lower_layer
from labs.traces.events import HARNESS, Event, Header
from labs.traces.field_names import named_run
from labs.traces.message_shapes import Shape
from tests.story.runs import HEADER, REAL, STALE, Run, lost_write


@pytest.mark.parametrize(
    ("fields", "shown"),
    [
        ([False, 7, -1, None], "PrepareReply(false, …)"),
        ([7, 3, "new", True], 'PrepareReply(…, "new", true)'),
        (["Reject", 700], 'PrepareReply("Reject", …)'),
    ],
)
def test_a_shortened_reply_shows_whether_the_server_said_yes(fields: list[Any], shown: str) -> None:
    assert shortened(NamedMessage("PrepareReply", dict(enumerate(fields))), 16) == shown


@given(st.lists(st.lists(st.integers(1, 3), min_size=6, max_size=6).map(tuple), max_size=5, unique=True))
@settings(derandomize=True, database=None, deadline=None, max_examples=30)
def test_messages_that_differ_look_different(bodies):
    messages = [NamedMessage("Send", {"op": dict(zip("abcdef", body, strict=True))}) for body in bodies]
    assert len({shortened(each, 0, others=messages) for each in messages}) == len(messages)


def test_the_story_follows_the_disputed_value() -> None:
    told = lost_write(1.004).told(STALE, 3.1)
    assert 'ck-1 → pb-1: Write("a", "new") → ' in told
    assert 'pb-1 → pb-2: Forward("a", "new") → ' in told
    assert "pb-1: killed" in told
    assert told.endswith('ck-2 gets "" from pb-2 for Get("a")')
    assert "no message" not in told


def test_a_value_that_never_reached_the_server_is_named() -> None:
    for run in (lost_write(None), lost_write(-1)):
        assert 'until now, no message with "new" has reached pb-2' in run.told(STALE, 3.1)


def test_nothing_is_said_about_values_if_a_message_was_cut() -> None:
    run = lost_write(None)
    run.message(2.5, "vs", "pb-2", "Data", ["… (5000 bytes)"])
    assert "no message" not in run.told(STALE, 3.1)


def test_nothing_is_said_about_a_value_that_is_also_a_name() -> None:
    run = Run("pb-1", "pb-2")
    run.operation(1, 1.0, "ck-1", "put", "a", "pb-2", None)
    run.message(1.003, "pb-1", "pb-2", "Forward", ["a", "pb-2"])
    run.operation(2, 3.0, "ck-2", "get", "a", None, "")
    run.message(3.001, "ck-2", "pb-2", "Read", ["a"])
    assert "no message" not in run.told('Get("a") by ck-2 gave "", expected "pb-2"', 3.1)


def test_a_late_message_has_its_time_of_arrival() -> None:
    assert "pb-1: killed\n2.5000  pb-1's Forward of 1.0030 s arrives at pb-2" in lost_write(2.5).told(STALE, 3.1)
    assert "arrives at" not in lost_write(1.004).told(STALE, 3.1)


def test_messages_in_the_wrong_order_are_marked() -> None:
    run = lost_write(1.009)
    run.message(1.004, "pb-1", "pb-2", "Forward", ["b", "other"], 1.005)
    assert '"other") → Done()\n1.0090  pb-1\'s Forward of 1.0030 s arrives at pb-2' in run.told(STALE, 3.1)


def test_requests_to_several_servers_share_a_line() -> None:
    run = Run("px-0", "px-1", "px-2")
    run.message(1.0, "px-0", "px-1", "Accept", [7, "old"])
    run.message(1.0, "px-0", "px-2", "Accept", [7, "old"], -1)
    assert 'px-0: Accept(7, "old") → px-1: Done(); px-2: lost' in run.told('gave "old", expected "new"', 1.1)


def test_a_server_that_repeats_a_request_without_a_pause_is_shown() -> None:
    run = Run("pb-1", "pb-2", "vs")
    for number in range(400):
        run.message(1.0 + 0.001 * number, "pb-1", "pb-2", "Forward", [])
        run.message(1.0 + 0.05 * number, "pb-1", "vs", "Ping", [])
    told = run.told("pb-1 called pb-2 1000 times a second, expected 100 at most", 21.0)
    assert "pb-1 → pb-2: Forward(), 400 times until 1.3990 s" in told


def test_an_incomplete_trace_says_so_and_claims_neither_who_answered_nor_what_did_not_happen() -> None:
    run, incomplete = lost_write(None), Header(world="process", package="lab1_pbservice", complete=False)
    told = run.told(STALE, 3.1, incomplete)
    assert run.heading == 'What happened to key "a", as far as messages were recorded'
    assert told.endswith('ck-2 gets "" for Get("a")')
    assert "no message" not in told


@pytest.mark.parametrize("quotes", ['""', "''", "``", "\u201c\u201d"])
def test_values_count_in_any_quotes(quotes: str) -> None:
    run = Run("a", "b")
    run.message(1.0, "a", "b", "Replicate", ["x"])
    for number in range(30):
        run.message(2.0 + number / 100, "a", "b", f"Other{number}", [])
    assert 'Replicate("x")' in run.told(f"a's log doesn't match: b applied {'x'.join(quotes)}", 3.0)


def test_a_shortened_request_keeps_an_empty_table() -> None:
    run = Run("pb-1", "pb-2")
    run.message(1.0, "pb-1", "pb-2", "Transfer", [2, {"k": "D"}, list(range(30)), {}])
    assert ", {}) → Done()" in run.told('gave "D", expected ""', 2.0)


def sharded() -> Run:
    """A run with shapes, in which the test lets a group leave, and the servers agree on much else."""
    run = Run("pb-1", "pb-2")
    run.events[0].body = [
        Shape("Config", {"num": "int", "shards": ["list", "int"]}),
        Shape("Tell", {"config": 0}, reply="any"),
        Shape("Agree", {"seq": "int"}, reply="any", below=True),
    ]
    run.events += [Event(0.0, "start", name, text="clerk") for name in ("mck", "ck-2")]
    run.operation(1, 1.0, "ck-1", "put", "1", "1", None)
    run.message(1.001, "ck-1", "pb-1", "Write", ["1", "1"])
    run.message(1.5, HARNESS, "mck", "Leave", [100])
    run.message(1.6, "pb-1", "pb-2", "Tell", [[2, [0] * 10]])
    for number in range(50):
        run.message(2.0 + number / 100, "pb-1", "pb-2", "Agree", [number])
    return run


def test_the_story_has_no_agreements_on_other_things() -> None:
    run = sharded()
    run.operation(2, 3.0, "ck-2", "get", "1", None, "")
    run.message(3.001, "ck-2", "pb-2", "Read", ["1"])
    told = run.told('Get("1") by ck-2 gave "", expected "1"', 3.1)
    assert 'no message with "1" has reached pb-2' in told
    assert "Agree" not in told


def test_the_story_shows_what_a_waiting_client_tries() -> None:
    run = sharded()
    run.events += [Event(3.0, "call", "ck-2", id=2, method="get", body={"key": "1"})]
    for number in range(20):
        run.message(3.0 + number / 2, "ck-2", "pb-2", "Where", [])
    told = run.told("Get was not answered within 10 s", 13.0)
    assert "ck-2 → pb-2: Where(), 20 times" in told


def test_a_late_reply_is_told_when_it_arrives(snapshot):
    run = Run("a", "b")
    run.message(1.0, "a", "b", "Elect", [1])
    run.events[-1].t = 2.5
    run.message(2.0, "a", "b", "Elect", [2])
    story = run.all_told(3.0)
    assert re.search(r"2\.5000 .*reply.* 1\.0000", story)
    assert story == snapshot


def test_a_link_that_is_cut_and_restored_at_once_has_not_changed():
    run = Run("a", "b", "c")
    run.events += [Event(1.0, "cut", "a", "b"), Event(1.0, "cut", "a", "c"), Event(1.0, "join", "a", "b")]
    assert "cut: a → c\n" in run.told("it failed", 2.0, REAL)


def test_links_that_change_one_after_the_other_share_a_line():
    run = Run("pb-1", "pb-2", "pb-3")
    run.events += [Event(1.0, "cut", "pb-1", "pb-2"), Event(1.001, "cut", "pb-1", "pb-3")]
    assert "cut: pb-1 → pb-2,3" in run.told("it failed", 2.0, REAL)


def test_without_shapes_the_layer_below_is_found_by_its_traffic():
    run = Run("kv-1", "kv-2")
    run.events += [Event(0.0, "start", name, text="master") for name in ("sm-1", "sm-2")]
    run.message(1.0, "sm-1", "sm-2", "Agree", [1])
    run.message(1.1, "kv-1", "kv-2", "Agree", [2])
    run.message(1.2, "kv-1", "kv-2", "Pull", ["Pull", 7])
    run.message(1.3, "kv-1", "sm-1", "Ask", [])
    assert {event.method for event in named_run(run.events) if is_lower_layer(event)} == {"Agree"}


TEXTS = st.sampled_from(["hex", "0x1f", "91a161", "93…", "…", "", "a", "new", "Config", "… (cut)"])
BODIES = st.recursive(
    st.none() | st.booleans() | st.integers(-1, 2**63) | TEXTS,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(TEXTS, inner, max_size=2),
)


@settings(derandomize=True, database=None, deadline=None, max_examples=50)
@given(BODIES, BODIES)
@example([{"hex": "0x1f"}], None)
def test_any_message_can_be_told(request_body, reply_body):
    run = lost_write(1.004)
    run.message(2.5, "pb-2", "pb-1", "Own", request_body)
    run.events[-2].body = reply_body
    assert 'ck-2 gets ""' in run.told(STALE, 3.1)


def test_a_crash_shows_the_last_message_and_does_not_repeat_the_panic():
    run = Run("pb-1")
    lines = ["view 1", "panic: no map", "goroutine 5 [running]:"]
    run.events += [Event(1.0 + at / 1000, "log", "pb-1", text=line) for at, line in enumerate(lines)]
    run.events.append(Event(1.1, "crash", "pb-1", text="exit status 2"))
    run.message(0.9, "ck-1", "pb-1", "Write", [])
    told = run.told("pb-1 exited unexpectedly", 1.2)
    assert "ck-1 → pb-1: Write()" in told
    assert "goroutine" not in told


@pytest.mark.parametrize(
    ("value", "text"),
    [
        (1.2345678901234, "1.2345678901234"),
        (1798577200123456000, "…456000"),
        (1798577200123456780, "…780"),
        ([1, 1, 1, 1, 1.5], "[1, 1, 1, 1, 1.5]"),
    ],
)
def test_numbers_keep_the_digits_that_tell_them_apart(value, text):
    assert shortened(value, 90) == text


def test_a_copy_shows_its_own_reply():
    run = lost_write(1.004)
    call = {"src": "pb-1", "dst": "pb-2", "id": 2, "method": "Forward"}
    run.events += [Event(2.5, "arrive", **call), Event(2.5, "reply", **call, body=["Twice"])]
    assert "Twice" in run.told(STALE, 3.1)


def test_the_stated_subject_counts_and_not_the_words_of_the_message():
    run = lost_write(1.004)
    run.message(1.5, "pb-1", "pb-2", "Forward", [{"Key": "b", "Value": "other"}])
    subject = {"asked": "ck-2", "key": "a", "shard": 7, "values": ["", "new"]}
    told = run.told('Get("b") by ck-1 is "other"', 3.1, subject=subject, symptom="wrong")
    assert run.heading == 'What happened to key "a" of shard 7'
    assert 'Forward("a", "new")' in told
    assert "other" not in told


@pytest.mark.parametrize(("kind", "field"), [("instance", "Seq"), ("shard", "ShardID")])
def test_the_story_has_the_messages_about_its_number_and_no_others(kind, field):
    run = Run("px-0", "px-1")
    for number in range(30):
        run.message(1 + number / 10, "px-0", "px-1", "Go", [{field: number}])
    told = run.told("it failed", 5.0, subject={kind: 8}, symptom="wrong")
    assert told == f"1.8000  px-0 → px-1: Go({field}=8) → Done()\n5.0000  the test fails"


def test_the_story_leaves_out_another_cluster():
    run = Run("px-0", "px-1", "py-0", "py-1")
    for t, group in ((1.0, "px"), (1.1, "py")):
        run.message(t, f"{group}-0", f"{group}-1", "Accept", ["x"])
        run.events += [Event(t + 0.5, "cut", f"{group}-0", f"{group}-1"), Event(t + 0.6, "kill", f"{group}-0")]
    told = run.told("it failed", 2.0, subject={"servers": ["px-1"], "values": ["x"]}, symptom="wrong")
    assert told.count("px-0") == 3
    assert "py" not in told


def test_a_later_reply_about_something_else_is_not_the_answer():
    run = lost_write(None)
    run.message(3.004, "ck-2", "pb-1", "Where", [])
    assert run.told(STALE, 3.1).endswith('ck-2 gets "" from pb-2 for Get("a")')


def test_a_server_is_not_said_to_have_given_an_answer_that_its_reply_lacks():
    run = lost_write(None)
    run.events[-5].body = "cached"
    assert run.told('Get("a") by ck-2 gave "cached", expected "new"', 3.1).endswith('ck-2 gets "cached" for Get("a")')


@pytest.mark.parametrize(
    ("shows_timeouts", "replied", "words"),
    [
        (True, 17.0, " after 16 s, but ck-1 gave up after 2 s"),
        (False, 17.0, ", back at 17.0000 s"),
        (True, 3.0001, " after 2 s, just after ck-1 gave up"),
    ],
)
def test_a_reply_after_its_caller_has_given_up_is_called_so(shows_timeouts, replied, words):
    run = Run("kv-1", "kv-2")
    run.events += [Event(0.0, "start", "ck-1", text="clerk"), Event(1.0, "call", "ck-1", "", 1, "get", {"key": "a"})]
    run.message(1.0, "ck-1", "kv-1", "Op", ["a"])
    run.events[-2].t = run.events[-1].t = replied
    if shows_timeouts:
        run.events[-1] = Event(3.0, "fail", "ck-1", "kv-1", 1, "Op", text="no reply within 2 s")
    run.message(3.0, "ck-1", "kv-2", "Op", ["a"], -1)
    header = Header(world="sim" if shows_timeouts else "process", package="lab1_pbservice")
    told = " ".join(run.told("no answer", 30.0, header, subject={"asked": "ck-1", "key": "a"}, symptom="hang").split())
    assert f"Done(){words}" in told


def test_a_slow_reply_is_not_shown_before_what_its_caller_did_without_it():
    run = Run("a", "b")
    run.message(1.0, "a", "b", "Vote", ["x"])
    run.events[-1].t = 1.03
    run.message(1.01, "a", "b", "Announce", ["x"])
    rows = run.told('"x" is wrong', 2.0).splitlines()
    assert rows[0].endswith("the reply is delayed")
    assert rows[2].startswith("1.0300  b's reply to the Vote")


def test_an_earlier_request_of_the_test_can_be_the_failing_one():
    run = Run("a")
    for number in range(3):
        run.message(1.0 + number, HARNESS, "a", "Ask", [number])
    told = run.told("it failed", 5.0, subject={"asked": "a", "request": "Ask", "sent": 2.0}, symptom="wrong")
    assert told.endswith("5.0000  the test fails; a had answered Ask(1) with Done()")


def test_the_note_at_the_end_of_a_cut_record_is_no_value_of_a_field():
    run = sharded()
    run.message(2.9, "pb-1", "pb-2", "Tell", [[2, "… (1 more)"]])
    assert 'Config(num=2, "… (1 more)")' in run.all_told(3.0)


def test_a_reply_that_is_on_its_way_at_the_failure_is_not_called_undelivered():
    run = lost_write(None)
    run.message(3.009, "pb-2", "pb-1", "Forward", ["a", "new"], 3.0095)
    assert 'Forward("a", "new") → Done()\n' in run.told(STALE, 3.1)


def test_a_plain_assertion_is_about_the_operation_whose_result_it_quotes():
    run = lost_write(1.004)
    assert run.told("assert '' == 'new'", 3.1, symptom="wrong").endswith('ck-2 gets "" from pb-2 for Get("a")')


def test_without_messages_the_logs_of_all_servers_are_told():
    run = Run("pb-1", "pb-2")
    run.events += [Event(1.0, "call", "ck-1", "", 1, "get", {"key": "a"}), Event(2.0, "log", "pb-2", text="no data")]
    header = Header(world="process", package="lab1_pbservice", complete=False)
    assert "pb-2 writes: no data" in run.told("late", 9.0, header, subject={"asked": "ck-1"}, symptom="hang")


@settings(derandomize=True, database=None, deadline=None, max_examples=150)
@given(st.sets(st.integers(0, 29), max_size=6), st.sampled_from(["wrong", "hang", "stop", ""]))
def test_a_trace_that_lacks_events_can_be_told(missing, symptom):
    run = lost_write(2.5)
    run.message(1.5, "pb-1", "pb-2", "Forward", ["a", "new", 2])
    run.events[-1].t = 2.6
    events = [event for at, event in enumerate(sorted(run.events, key=lambda each: each.t)) if at not in missing]
    story = build_story.story_of(
        HEADER, [*events, Event(3.1, "verdict", text=STALE, body={"status": "failed", "symptom": symptom})]
    )
    assert [line.kind for line in story.lines[-1:]] in ([], ["failure"])


def test_the_steps_of_the_test_keep_their_order():
    run = Run("a", "b")
    for t, server, method in ((1.0, "a", "One"), (1.0005, "a", "Two"), (1.001, "b", "Two"), (1.0015, "b", "One")):
        run.message(t, HARNESS, server, method, ["x"], t + 0.0001)
    rows = run.all_told(2.0).splitlines()
    assert [row.split(": ")[0].split(" → ")[1] + row.split(": ")[1][:3] for row in rows[:3]] == [
        "aOne",
        "a and bTwo",
        "bOne",
    ]


def test_the_reply_of_a_clerk_to_the_test_is_not_that_of_a_server(snapshot):
    run = Run("sm-1")
    run.events.append(Event(0.0, "start", "mck", text="masterclerk"))
    run.message(1.0, HARNESS, "mck", "Join", [1], 1.0)
    run.events[-2].t = run.events[-1].t = 1.01
    run.message(1.001, "mck", "sm-1", "Execute", [1])
    told = run.told("it failed", 2.0, subject={"asked": "mck", "request": "Join"}, symptom="wrong")
    assert "mck answers" in told.splitlines()[-1]
    assert told == snapshot


def test_a_request_that_waits_through_a_quick_restart_arrives_after_it(snapshot):
    run = lost_write(1.008)
    fault = Event(0.5, "disk fault", "pb-2", text="syncs fail", subkind="faulty disk")
    sound = Event(1.004, "disk fault", "pb-2", subkind="sound disk")
    run.events += [fault, Event(1.004, "kill", "pb-2"), sound, Event(1.004, "start", "pb-2", text="pbserver")]
    story = run.told(STALE, 3.1)
    assert story.index("delayed") < story.index("restarted") < story.index("arrives at pb-2")
    assert story == snapshot


def test_a_lost_request_counts_although_its_caller_still_waits():
    run = Run("a", "b")
    for number in (1, 2, 3):
        run.message(number, "a", "b", "Go", [], -1)
    run.events += [Event(number + 0.5, "fail", "a", "b", id=number, method="Go", text="lost") for number in (1, 2)]
    assert "Go(), 3 times until 3.0000 s → lost" in run.told("it failed", 3.2)


def test_the_move_of_the_disputed_value_to_another_group_is_not_crowded_out():
    run = Run("a-0", *(f"b-{number}" for number in range(20)))
    run.message(1.0, "a-0", "b-0", "Give", [{"k": "D"}])
    for number in range(1, 20):
        run.message(1.0 + number / 10, f"b-{number}", "b-0", "Pass", ["k", "D"])
    run.operation(1, 0.5, "ck", "append", "k", "D", None)
    run.operation(2, 4.0, "ck", "get", "k", None, "DD")
    subject = {"asked": "ck", "key": "k", "shard": 0, "values": ["DD", "D"]}
    assert "1.0000  a-0 → b-0: Give(" in run.told("it failed", 5.0, subject=subject, symptom="wrong")
