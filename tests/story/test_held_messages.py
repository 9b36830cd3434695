"""A story has each message that the test has held back or repeated, with its arrival."""

import pytest

from labs.report.sequence_diagram import diagram_of
from labs.story.build_story import story_of
from labs.traces.events import Event, EventData
from tests.story.runs import HEADER, STALE, lost_write


def trapped(run, t, key, arrives, subkind="hold message", src="pb-1"):
    """Add a Forward of another key than the failure's, and the trap's note about it."""
    run.message(t, src, "pb-2", "Forward", [{"Key": key}], arrives)
    run.events.append(Event(t, "note", subkind=subkind, data=EventData(call=run.number)))


def without(run, *kinds):
    """Remove these events of the last call."""
    run.events = [each for each in run.events if not (each.dst and each.id == run.number and each.kind in kinds)]


def test_a_held_request_and_its_arrival_are_shown_whatever_it_is_about():
    run = lost_write(None)
    trapped(run, 1.5, "other", arrives=2.5)
    assert (
        '1.5000  pb-1 → pb-2: Forward(Key="other") → held back\n'
        "2.0000  pb-1: killed\n"
        "2.5000  pb-1's Forward of 1.5000 s arrives at pb-2 → Done()\n"
    ) in run.told(STALE, 3.1)


def test_a_request_that_is_released_at_once_still_shows_the_order_of_the_arrivals():
    run = lost_write(None)
    trapped(run, 1.5, "first", arrives=1.5008)
    trapped(run, 1.5002, "second", arrives=1.5004)
    assert (
        '1.5000  pb-1 → pb-2: Forward(Key="first") → held back\n'
        '1.5002  pb-1 → pb-2: Forward(Key="second") → held back, arrives at 1.5004 s → Done()\n'
        "1.5008  pb-1's Forward of 1.5000 s arrives at pb-2 → Done()\n"
    ) in run.told(STALE, 3.1)


def test_a_held_broadcast_of_real_processes_shares_a_line():
    run = lost_write(None)
    for t, peer, arrives in ((1.5, "pb-2", 2.5), (1.501, "pb-3", 2.7)):
        run.message(t, "pb-1", peer, "Forward", [{"Key": "other"}], arrives)
        run.events.append(Event(t, "note", subkind="hold message", data=EventData(call=run.number)))
    story = run.told(STALE, 3.1)
    assert '1.5000  pb-1 → pb-2,3: Forward(Key="other") → held back\n' in story
    assert "2.7000  pb-1's Forward of 1.5000 s arrives at pb-3" in story


@pytest.mark.parametrize(
    "holding",
    [
        Event(1.501, "note", subkind="hold message", data=EventData(call=3, is_reply=True)),
        Event(1.4, "note", subkind="hold replies", data=EventData(link=("pb-1", "pb-2"))),
    ],
    ids=["trap", "link"],
)
def test_a_held_reply_is_shown_with_its_arrival(holding):
    run = lost_write(None)
    run.message(1.5, "pb-1", "pb-2", "Forward", [{"Key": "other"}])
    run.events[-1].t = 1.7
    run.events.append(holding)
    assert '"other") → Done(), held back, arrives at 1.7000 s' in run.told(STALE, 3.1)


def test_a_request_that_a_link_still_holds_is_shown():
    run = lost_write(None)
    run.events.append(Event(1.4, "hold", "pb-1", "pb-2"))
    run.message(1.5, "pb-1", "pb-2", "Forward", [{"Key": "other"}])
    without(run, "arrive", "reply", "return")
    assert '"other") → held back\n' in run.told(STALE, 3.1)


def test_the_copy_of_a_request_is_shown():
    run = lost_write(None)
    trapped(run, 1.5, "other", arrives=None, subkind="repeat message")
    run.events.append(Event(2.5, "arrive", "pb-1", "pb-2", run.number, "Forward"))
    assert "2.5000  pb-1's Forward of 1.5000 s arrives at pb-2 again" in run.told(STALE, 3.1)


def test_many_held_messages_share_two_lines():
    run = lost_write(None)
    for number in range(50):
        trapped(run, 1.5 + number / 1000, f"key {number}", arrives=2.5 if number else -1)
    assert (
        "1.5000  pb-1 → pb-2: Forward (50 times) until 1.5490 s → held back, 1 of them dropped\n"
        "2.0000  pb-1: killed\n"
        "2.5000  49 of 50 held messages from pb-1 arrive at pb-2\n"
    ) in run.told(STALE, 3.1)
    rows = diagram_of(story_of(HEADER, run.trace).lines, run.trace).rows
    assert [row.arrow.tips[0].fate for row in rows if row.line.kind == "summary"] == ["held", "late"]


def test_many_copies_share_a_line():
    run = lost_write(None)
    for number in range(3):
        trapped(run, 1.5 + number / 10, "other", arrives=None, subkind="repeat message")
        run.events.append(Event(2.5, "arrive", "pb-1", "pb-2", run.number, "Forward"))
    assert '2.5000  copies of Forward(Key="other") (3 times) from pb-1 arrive at pb-2' in run.told(STALE, 3.1)


def test_a_broadcast_counts_as_one_held_message():
    run = lost_write(None)
    for peer in ("pb-2", "pb-3", "pb-4"):
        run.message(1.5, "pb-1", peer, "Forward", [{"Key": "other"}], 2.5)
        run.events.append(Event(1.5, "note", subkind="hold message", data=EventData(call=run.number)))
    assert 'pb-1 → pb-2,3,4: Forward(Key="other") → held back\n' in run.told(STALE, 3.1)


def test_held_replies_of_several_servers_are_counted_in_a_line_with_an_arrow_from_each():
    run = lost_write(None)
    for peer in ("pb-2", "pb-3", "pb-4"):
        run.message(1.5, "pb-1", peer, "Forward", [{"Key": peer}])
        run.events[-1].t = 2.5
        run.events.append(Event(1.501, "note", subkind="hold message", data=EventData(call=run.number, is_reply=True)))
    story = run.told(STALE, 3.1)
    assert "1.5010  pb-2,3,4 → pb-1: Forward reply (3 times) → held back\n" in story
    assert "2.5000  3 held messages from pb-2,3,4 arrive at pb-1\n" in story
    diagram = diagram_of(story_of(HEADER, run.trace).lines, run.trace)
    name_at = {lane.x: lane.name for lane in diagram.lanes}
    _, arrival = [row for row in diagram.rows if row.line.kind == "summary"]
    ends = [(name_at[arrow.start], name_at[tip.x]) for arrow in arrival.arrows for tip in arrow.tips]
    assert ends == [("pb-2", "pb-1"), ("pb-3", "pb-1"), ("pb-4", "pb-1")]


def test_a_held_request_does_not_vanish_among_its_repeats():
    run = lost_write(None)
    for t in (1.1, 1.2):
        run.message(t, "pb-1", "pb-2", "Forward", ["a", "new"])
        run.events.append(Event(t, "note", subkind="hold message", data=EventData(call=run.number)))
    assert run.told(STALE, 3.1).count("held back, arrives at") == 2


def test_a_held_request_whose_caller_was_told_to_give_up_is_stopped():
    run = lost_write(None)
    trapped(run, 1.5, "other", arrives=None)
    without(run, "arrive", "reply", "return")
    run.events.append(Event(1.501, "fail", "pb-1", "pb-2", run.number, "Forward", data=EventData(reason="closed")))
    assert '"other") → stopped by the test\n' in run.told(STALE, 3.1)
