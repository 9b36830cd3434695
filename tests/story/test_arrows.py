"""Test the arrows, the labels and the whole messages that the lines of a story get in the diagram."""

import pytest

from labs.report import whole_messages
from labs.report.sequence_diagram import diagram_of
from labs.story.build_story import story_of
from labs.story.lines import Line
from labs.story.short_labels import without_names
from labs.traces.events import Event, EventData
from tests.story.runs import HEADER, Run


def drawn(run):
    """Return the terminal's text and the diagram's rows of a story with all calls, without its last row."""
    text = run.all_told(9.0)
    return text, diagram_of(story_of(HEADER, run.trace).lines, run.trace).rows[:-1]


def fates(row):
    return [tip.fate for tip in row.arrow.tips]


def hold(run, t, is_reply):
    """Let the test hold back the request or the reply of the last call."""
    run.events.append(Event(t, "note", subkind="hold message", data=EventData(call=run.number, is_reply=is_reply)))


def return_at(run, t):
    """Move the arrival of the last call's reply, or leave it out if `t` is None."""
    (returned,) = [event for event in run.events if (event.kind, event.id) == ("return", run.number)]
    if t is None:
        run.events.remove(returned)
    else:
        returned.t = t


@pytest.mark.parametrize(("is_held", "outcome"), [(True, "reply held back"), (False, "reply delayed")])
def test_a_late_reply_has_an_arrow_back_but_no_row_in_the_terminal(is_held, outcome):
    run = Run("a", "b")
    run.message(1.0, "a", "b", "Fetch", [7], reply={"Value": "v"})
    return_at(run, 2.0)
    if is_held:
        hold(run, 1.001, is_reply=True)
    text, (request, reply) = drawn(run)
    assert len(text.splitlines()) == 2
    assert (request.text, fates(request)) == (f"Fetch(7) → {outcome}", ["reply held"])
    assert (reply.line.time, reply.text) == (2.0, 'reply to Fetch: {Value="v"}')
    assert (reply.arrow.start, reply.arrow.tips[0].x) == (request.arrow.tips[0].x, request.arrow.start)


def test_a_reply_that_is_overtaken_has_only_one_arrow():
    run = Run("a", "b")
    run.message(1.0, "a", "b", "Fetch", [7])
    return_at(run, 2.0)
    run.message(1.5, "a", "b", "Other", [8])
    _, rows = drawn(run)
    assert [(row.line.time, row.line.src) for row in rows] == [(1.0, "a"), (1.5, "a"), (2.0, "b")]


def test_the_reply_of_a_slow_server_has_an_arrow_and_does_not_look_delayed():
    run = Run("a", "b")
    run.message(1.0, "a", "b", "Fetch", [7])
    return_at(run, 2.001)
    next(event for event in run.events if event.kind == "reply").t = 2.0
    _, (request, reply) = drawn(run)
    assert (request.text, fates(request)) == ("Fetch(7) → replies later", [""])
    assert (reply.line.time, reply.line.src) == (2.001, "b")


def test_a_reply_that_never_arrives_has_no_arrow():
    run = Run("a", "b")
    run.message(1.0, "a", "b", "Fetch", [7])
    return_at(run, None)
    hold(run, 1.001, is_reply=True)
    _, (request,) = drawn(run)
    assert request.text.endswith(", reply held back")
    assert fates(request) == ["reply held"]


def test_each_receiver_of_a_broadcast_has_its_own_sign():
    run = Run("a", "b", "c", "d", "e")
    run.message(1.0, "a", "b", "Ask", [1], reply=[1])
    run.message(1.0, "a", "c", "Ask", [1], arrives=-1)
    run.message(1.0, "a", "d", "Ask", [1], arrives=-1)
    run.events.pop()  # it is held, and not lost
    hold(run, 1.0, is_reply=False)
    run.message(1.0, "a", "e", "Ask", [1], reply=[1])
    run.events[-1].kind = "lose reply"
    _, (row,) = drawn(run)
    assert fates(row) == ["", "lost", "held", "reply lost"]
    assert row.text == "Ask(1) → [1]; lost; held back; [1], reply lost"


@pytest.mark.parametrize(
    ("text", "label"),
    [
        ('Put(seq=1, key="a", value="x=\\"y()")', 'Put(seq=1, "a", "x=\\"y()")'),
        ('Execute(op=Op(kind="get", key="k", …))', 'Execute(Op("get", "k", …))'),
        ('View(viewnum=2, primary="pb-1", backup="")', 'View(viewnum=2, "pb-1", "")'),
        ('View(viewnum=2, backup="pb-2", …)', 'View(viewnum=2, backup="pb-2", …)'),
        ('{"OK":true, "Err":"", "Values":{"k":"v"}}', '{OK=true, Err="", Values={"k":"v"}}'),
        ("Done()", "Done"),
    ],
)
def test_a_label_leaves_out_only_the_names_that_the_reader_can_do_without(text, label):
    assert without_names(text) == label


def test_a_row_has_its_whole_messages_only_if_its_text_abbreviates_them():
    run = Run("a", "b")
    run.message(1.0, "a", "b", "Short", [1], reply=[2])
    run.message(2.0, "a", "b", "Long", [{"Client": 123456789012345, "Value": "v" * 300}], reply=[2])
    _, (short, long) = drawn(run)
    assert len(long.text) < 60
    assert short.messages == ()
    assert long.messages == (
        ("request to b:", f'Long(Client=123456789012345, Value="{"v" * 300}")'),
        ("reply of b:", "[2]"),
    )


def test_the_whole_messages_of_a_row_are_bounded():
    run = Run("a", "b")
    for number in range(20):
        run.message(1.0 + number / 100, "a", "b", "Long", [f"{number}\x1b" * 2000], arrives=-1)
    line = Line(1.0, "a → b: Long, 20 requests lost", tuple(range(1, 21)), "loss")
    *messages, rest = whole_messages.WholeMessages([line], run.events).of(line)
    assert rest.title == "and 14 more"
    assert all(len(each.text) < 1100 and each.text.isprintable() for each in messages)
