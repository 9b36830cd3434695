"""Above Paxos, the messages that carry one value share a line, whatever a solution calls them."""

import pytest

from labs.report.sequence_diagram import diagram_of
from labs.story.build_story import story_of
from labs.traces.events import HARNESS, Event
from tests.story.runs import HEADER, STALE, Run

PUT = {"kv.Op": {"Key": "a", "Value": "new"}}
OTHER = {"kv.Op": {"Key": "b", "Value": "x"}}
YES, NO = {"OK": True, "Promised": 77}, {"OK": False, "Promised": 99}
LINE = (
    'kv-0 → kv-1,2: Offer for instance 4: Op(Key="a", Value="new") → {"OK":true}; '
    "at 1.5000 s, kv-0 → kv-2: Tell → lost\n"
)


def missed_decision(offer=None, tell=None):
    """kv-0 puts a Put into the log. kv-2 misses the decision, and answers a Get without it."""
    run = Run("kv-0", "kv-1", "kv-2")
    run.operation(1, 1.0, "ck-1", "put", "a", "new", None)
    for peer in ("kv-1", "kv-2"):
        run.message(1.002, "kv-0", peer, "Offer", [offer or {"Seq": 4, "N": 77, "V": PUT}], reply=YES)
    run.message(1.5, "kv-0", "kv-2", "Tell", [tell or {"Seq": 4, "V": PUT}], -1)
    run.operation(2, 3.0, "ck-2", "get", "a", None, "")
    run.message(3.001, "ck-2", "kv-2", "Read", ["a"])
    return run


@pytest.mark.parametrize(
    ("offer", "tell"),
    [
        (None, None),
        ({"Slot": 4, "Ballot": {"kv.Ballot": {"Round": 77, "Peer": "kv-0"}}, "Command": PUT}, {"Slot": 4, "Cmd": PUT}),
        ({"Instance": 4, "PNum": "77-kv-0", "Va": [0, [PUT]]}, {"Chosen": [[3, OTHER], [4, [0, [PUT]]]]}),
        (None, {"Decisions": {"4": PUT}}),
        (None, {"Known": [{"kv.Decision": {"Seq": 4, "Value": PUT}}]}),
    ],
    ids=["plain", "unusual names", "batches and pairs", "a table", "records"],
)
def test_the_messages_with_one_value_share_a_line_without_ballots(offer, tell):
    assert LINE in missed_decision(offer, tell).told(STALE, 3.1)


def test_a_question_says_whether_its_reply_has_the_value():
    run = missed_decision()
    run.message(2.0, "kv-2", "kv-0", "Ask", [{"Seq": 4}], -1)
    run.message(2.0, "kv-2", "kv-1", "Ask", [{"Seq": 4}], reply={"OK": True, "V": PUT})
    assert '→ kv-1: {"OK":true} with this value; kv-0: lost\n' in run.told(STALE, 3.1)


def test_the_diagram_has_one_row_for_the_value_whose_arrow_is_the_first_request():
    run = missed_decision()
    run.events = [each for each in run.events if each.id != 2 or each.kind in ("request", "call", "answer")]
    run.events.append(Event(1.002, "lose request", "kv-0", "kv-2", 2, "Offer"))
    run.message(2.0, "kv-0", "kv-2", "Tell", [{"Seq": 4, "V": PUT}])
    run.told(STALE, 3.1)
    (row,) = [row for row in diagram_of(story_of(HEADER, run.trace).lines, run.trace).rows if row.line.src == "kv-0"]
    assert row.text.startswith("Offer #4: Op(")
    assert row.full_text.endswith("kv-0 → kv-2: Tell → Done")
    assert [tip.fate for tip in row.arrow.tips] == ["", "lost"]


def test_a_value_that_is_in_the_log_twice_has_two_lines():
    run = missed_decision()
    run.message(2.0, "kv-1", "kv-0", "Offer", [{"Seq": 6, "N": 78, "V": PUT}], reply=YES)
    story = run.told(STALE, 3.1)
    assert LINE in story
    assert "2.0000  kv-1 → kv-0: Offer for instance 6: Op(" in story


@pytest.mark.parametrize("method", ["Offer", "Tell"])
def test_an_instance_with_two_decisions_keeps_its_ballots(method):
    run = missed_decision()
    run.message(0.5, "kv-1", "kv-2", "Offer", [{"Seq": 3, "N": 66, "V": OTHER}], reply=YES)
    run.message(2.0, "kv-1", "kv-2", method, [{"Seq": 4, "N": 66, "V": OTHER}], reply=YES)
    story = run.told(STALE, 3.1)
    assert "for instance 4" not in story
    assert "Offer(Seq=4, N=77, " in story


def test_a_rival_that_was_refused_is_no_second_decision():
    run = missed_decision()
    run.message(0.5, "kv-1", "kv-2", "Offer", [{"Seq": 4, "N": 66, "V": OTHER}], reply=NO)
    assert LINE in run.told(STALE, 3.1)


@pytest.mark.parametrize(
    ("news", "is_merged"), [({"News": [[3, 66]]}, True), ({"News": [[4, 66]]}, False), ({"Seq": 4, "V": OTHER}, False)]
)
def test_a_rival_that_has_reached_nobody_counts_only_if_it_was_announced(news, is_merged):
    run = missed_decision()
    run.message(0.5, "kv-1", "kv-2", "Offer", [{"Seq": 4, "N": 66, "V": OTHER}], -1)
    run.message(0.6, "kv-1", "kv-2", "Tell", [news], -1)
    assert (LINE in run.told(STALE, 3.1)) == is_merged


def test_a_test_of_paxos_itself_keeps_its_ballots():
    run = missed_decision()
    run.message(0.1, HARNESS, "kv-0", "Start", [0, "x"])
    assert "Offer(Seq=4, N=77, " in run.told(STALE, 3.1)


def test_the_shared_line_has_the_time_of_a_late_arrival():
    run = missed_decision()
    for event in run.events:
        if (event.method, event.dst) == ("Offer", "kv-2") and event.kind != "request":
            event.t += 0.01
    assert 'kv-2: {"OK":true}, the request arrives at 1.0130 s' in run.told(STALE, 3.1)


def test_a_late_arrival_gets_no_second_line_if_another_line_overtakes_it():
    run = missed_decision()
    for event in run.events:
        if (event.method, event.dst) == ("Offer", "kv-2") and event.kind != "request":
            event.t += 0.6
    assert "arrives at kv-2" not in run.told(STALE, 3.1)


def test_a_ballot_that_is_a_record_is_no_value():
    ballot = {"kv.Proposal": {"Round": 77, "Peer": "kv-0"}}
    assert LINE in missed_decision({"Slot": 4, "N": ballot, "Command": PUT}).told(STALE, 3.1)


def test_the_decision_of_another_instance_is_not_in_the_line():
    story = missed_decision(tell={"Known": [{"kv.Decision": {"Seq": 9, "Value": PUT}}]}).told(STALE, 3.1)
    assert "Tell for instance 9: Op(" in story


def test_a_message_that_also_has_a_configuration_keeps_its_line():
    configuration = {"kv.Config": {"Num": 2, "Shards": [1, 1], "Groups": {}}}
    story = missed_decision(tell={"Decisions": {"4": PUT, "5": configuration}}).told(STALE, 3.1)
    assert "1.5000  kv-0 → kv-2: Tell(" in story


def test_the_message_at_which_a_server_crashes_is_written_out():
    run = Run("kv-0", "kv-1", "kv-2")
    for peer in ("kv-1", "kv-2"):
        run.message(1.0, "kv-0", peer, "Offer", [{"Seq": 4, "N": 77, "V": PUT}], reply=YES)
    run.events.append(Event(1.1, "crash", "kv-2", text="KeyError"))
    assert "Offer(Seq=4, N=77, " in run.told("it failed", 1.2, subject={"servers": ["kv-2"]}, symptom="stop")


def test_a_proposal_that_repeats_until_the_end_of_a_hang_keeps_its_ballot():
    run = Run("kv-0", "kv-1", "kv-2")
    for ballot in range(1, 11):
        for peer in ("kv-1", "kv-2"):
            run.message(ballot, "kv-0", peer, "Offer", [{"Seq": 4, "N": ballot, "V": PUT}], reply=NO)
    assert "Offer(Seq=4, N=10, " in run.told("no answer", 10.5, subject={"servers": ["kv-0"]}, symptom="hang")
