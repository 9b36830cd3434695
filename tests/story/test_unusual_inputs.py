"""Stories of designs and of tests that are unlike ours. No tabled mistake needs the rules that these tests cover."""

import pytest

from labs.story.abbreviate_messages import shortened
from labs.story.relevance import topic_of
from labs.traces.events import HARNESS, Event, EventData, Subject
from tests.story.runs import STALE, Run, lost_write

# --- the messages of other designs -----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("body", "subject", "topic"),
    [
        pytest.param({"Shards": {"3": "x"}}, Subject(shard=3), "subject", id="a table of shards"),
        pytest.param({"Shards": {"4": "x"}}, Subject(shard=3), "other", id="a table of other shards"),
        pytest.param({"Kind": "Join", "Shard": 0}, Subject(shard=3), "neither", id="an unused shard"),
        pytest.param({"Key": "", "Shard": 3}, Subject(key="a", shard=3), "subject", id="an unused key"),
        pytest.param({"Shard": 3, "Data": {}}, Subject(key="a", shard=3), "data", id="an empty shard"),
        pytest.param({"Shard": 4, "Note": "a"}, Subject(key="a", shard=3), "other", id="the key's text by chance"),
    ],
)
def test_the_topic_of_a_message_does_not_depend_on_our_own_records(body, subject, topic):
    assert topic_of([Event(1.0, "request", "kv-1", "kv-2", 1, "Send", [body])], subject) == topic


def test_the_unused_value_of_a_get_is_not_a_put_of_the_empty_string():
    run = Run("pb-1", "pb-2")
    run.operation(1, 1.0, "ck-1", "put", "a", "", None)
    run.message(1.001, "ck-1", "pb-1", "Write", ["a", ""])
    run.message(1.5, "pb-1", "pb-2", "Forward", [{"Kind": "Get", "Key": "a", "Value": ""}])
    run.operation(2, 3.0, "ck-1", "get", "a", None, "old")
    assert "Forward" not in run.told("it failed", 4.0, subject={"operations": [2, 1]}, symptom="wrong")


def test_the_unused_value_of_a_prepare_is_not_a_proposal_of_the_empty_string():
    run = Run("px-0", "px-1")
    for ballot, value in ((1, ""), (2, "y")):
        run.message(ballot, "px-0", "px-1", "Prepare", [{"Seq": 0, "N": ballot, "V": ""}])
        run.message(ballot + 0.5, "px-0", "px-1", "Accept", [{"Seq": 0, "N": ballot, "V": value}])
    told = run.told("it failed", 4.0, subject={"instance": 0, "values": ["y", ""]}, symptom="wrong")
    assert 'Accept(Seq=0, N=1, V="")' in told


@pytest.mark.parametrize("body", [{"hex": b"\xffnew\x00".hex()}, {"new": 1}], ids=["encoded", "name of a field"])
def test_a_value_is_not_said_to_be_missing_if_it_may_have_come_in_another_form(body):
    run = lost_write(None)
    run.message(1.5, "pb-1", "pb-2", "Data", [body])
    assert "no message" not in run.told(STALE, 3.1)


def test_a_proposal_that_the_trace_has_cut_is_not_taken_for_a_rival():
    for batch, is_rival in (("other", True), ("… (900 bytes)", False)):
        run = Run("kv-0", "kv-1", "kv-2")
        run.operation(1, 1.0, "ck-1", "put", "a", "new", None)
        for peer in ("kv-1", "kv-2"):
            run.message(1.002, "kv-0", peer, "Accept", [{"Seq": 0, "N": 1, "V": ["a", "new"]}])
        run.message(2.0, "kv-1", "kv-2", "Accept", [{"Seq": 0, "N": 2, "V": batch}])
        run.operation(2, 3.0, "ck-2", "get", "a", None, "")
        assert ("N=2" in run.told(STALE, 3.1)) == is_rival


def test_a_change_without_ids_is_not_taken_for_each_entry_that_has_its_number():
    run = Run("sm-0", "sm-1", "sm-2")
    run.message(1.0, HARNESS, "mck", "Leave", [1], 1.5)
    run.message(1.1, "mck", "sm-0", "Change", [{"GID": 1}])
    for seq in (1, 2):
        for peer in ("sm-1", "sm-2"):
            run.message(1.2 + seq / 10, "sm-0", peer, "Accept", [{"Seq": seq, "Ballot": 1}])
    run.message(3.0, HARNESS, "sm-0", "Read", [], reply=[2])
    assert "Accept for instance 1" not in run.told("it failed", 4.0, subject={"requests": [7, 1]}, symptom="wrong")


@pytest.mark.parametrize(("proposed_at", "is_shown"), [(1.2, False), (2.0, True)])
def test_the_only_log_entry_of_a_change_is_shown_if_it_came_after_the_answer(proposed_at, is_shown):
    run = Run("sm-0", "sm-1", "sm-2")
    run.message(1.0, HARNESS, "mck", "Leave", [1], 1.5)
    run.message(1.1, "mck", "sm-0", "Change", [{"GID": 1, "Client": 123456789012}], 1.3)
    for peer in ("sm-1", "sm-2"):
        run.message(proposed_at, "sm-0", peer, "Accept", [{"Seq": 1, "V": {"GID": 1, "Client": 123456789012}}])
        run.message(2.5, "sm-0", peer, "Accept", [{"Seq": 2, "V": "another"}])
    run.message(3.0, HARNESS, "sm-0", "Read", [], reply=[2])
    told = run.told("it failed", 4.0, subject={"requests": [run.number, 1]}, symptom="wrong")
    assert ("Accept for instance 1" in told) == is_shown


# --- checks that state less than ours --------------------------------------------------------------------------------


def test_a_hang_is_about_the_operation_that_waits_and_not_about_the_last_answered_one():
    run = Run("pb-1", "pb-2")
    run.operation(1, 0.5, "ck-1", "put", "a", "old", None)
    run.events.append(Event(1.0, "call", "ck-1", "", 2, "put", {"key": "a", "value": "new"}))
    run.message(1.1, "pb-1", "pb-2", "Forward", ["a", "new"])
    told = run.told("no answer", 11.0, subject={"asked": "ck-1"}, symptom="hang")
    assert 'Forward("a", "new")' in told
    assert told.endswith('ck-1 has waited for Put("a", "new") since 1.0000 s')


def test_an_operation_that_was_refused_has_not_waited():
    run = Run("pb-1")
    run.events.append(Event(1.0, "call", "ck-1", "", 2, "put", {"key": "a", "value": "new"}))
    told = run.told("the Clerk has no method Put", 1.0, subject={"asked": "ck-1"}, symptom="wrong")
    assert told.endswith("""the test fails during ck-1's Put("a", "new")""")


def test_of_several_requests_the_one_with_the_stated_value_has_failed():
    run = Run("rsm-0")
    for t, value in ((1.0, "x"), (2.0, "y")):
        run.message(t, HARNESS, "rsm-0", "Offer", [value], reply=[0])
    subject = {"asked": "rsm-0", "request": "Offer", "values": ["x"]}
    assert 'Offer("x")' in run.told("it failed", 3.0, subject=subject, symptom="wrong").splitlines()[-1]


def test_a_plain_assertion_on_appended_values_follows_the_one_that_is_missing():
    run = Run("pb-1")
    for number, value in enumerate(("one ", "two ", "three "), 1):
        run.operation(number, number, "ck-1", "append", "a", value, None)
    run.operation(4, 4.0, "ck-1", "get", "a", None, "one three ")
    told = run.told("assert 'one three ' == 'one two three '", 4.1, symptom="wrong")
    assert [row for row in told.splitlines() if "Append" in row] == [
        '2.0000  ck-1: Append("a", "two "), answered at 2.0100 s'
    ]


def test_a_plain_assertion_that_names_an_instance_or_a_shard_is_about_it():
    run = Run("px-0", "px-1")
    for seq in (3, 4):
        run.message(seq, "px-0", "px-1", "Accept", [{"Seq": seq, "N": 1, "V": "x"}])
    told = run.told('instance 3 is "x" at px-1, but "y" at px-0', 5.0, symptom="wrong")
    assert ("Seq=3" in told, "Seq=4" in told) == (True, False)
    run.told("px-1 does not serve shard 7", 5.0, symptom="wrong")
    assert run.heading == "What happened to shard 7"


def test_a_plain_assertion_that_quotes_only_the_stale_value_shows_the_last_write():
    run = Run("pb-1")
    run.operation(1, 1.0, "ck-1", "put", "a", "old", None)
    run.operation(2, 2.0, "ck-1", "put", "a", "new", None)
    run.operation(3, 3.0, "ck-2", "get", "a", None, "old")
    assert 'Put("a", "new")' in run.told("the Get gave 'old'", 3.1, symptom="wrong")


def test_a_message_that_names_a_clerk_is_about_the_operation_of_that_clerk():
    run = lost_write(None)
    run.operation(3, 3.05, "ck-3", "get", "a", None, "new")
    assert run.told(STALE, 3.1).endswith('ck-2 gets "" from pb-2 for Get("a")')


def test_a_message_is_not_about_an_operation_that_has_ended_long_ago():
    assert "ck-2 gets" not in lost_write(None).told(STALE, 9.0, symptom="wrong")


def test_a_story_goes_on_to_the_last_compared_operation():
    run = Run("pb-1")
    run.operation(1, 1.0, "ck-1", "get", "a", None, "early")
    run.operation(2, 2.0, "ck-2", "put", "a", "early", None)
    told = run.told("it failed", 3.0, subject={"operations": [1, 2]}, symptom="wrong")
    assert 'Put("a", "early")' in told


# --- faults ----------------------------------------------------------------------------------------------------------


def test_a_needed_fault_of_a_clerks_call_is_followed_by_the_retry():
    run = Run("pb-1", "pb-2")
    run.operation(1, 1.0, "ck-1", "get", "a", None, "")
    run.message(1.001, "ck-1", "pb-1", "Read", ["a"], arrives=-1)
    fault = {"time": 1.001, "text": "the Read is lost", "is_needed": True, "call": run.number}
    run.message(1.005, "ck-1", "pb-2", "Read", ["a"])
    run.operation(2, 2.0, "ck-1", "put", "a", "new", None)
    run.operation(3, 3.0, "ck-2", "get", "a", None, "")
    assert "ck-1 → pb-2: Read" in run.told(STALE, 3.1, faults=[fault])


def test_a_needed_fault_after_the_wrong_answer_is_left_out():
    fault = {"time": 3.05, "text": "pb-2 is cut off", "is_needed": True}
    assert "cut off" not in lost_write(None).told(STALE, 3.1, faults=[fault])


def test_an_episode_does_not_show_a_cut_that_ends_at_once():
    run = lost_write(2.5)
    run.events.append(Event(1.003, "note", subkind="stop message", data=EventData(call=2)))
    run.events += [Event(1.6, "cut", "pb-2", "pb-1"), Event(1.6, "join", "pb-2", "pb-1")]
    assert "cut" not in run.told(STALE, 3.1)


# --- words that would otherwise be false -----------------------------------------------------------------------------


def test_a_refusal_is_not_shown_as_a_reply():
    run = lost_write(1.004)
    (reply,) = [event for event in run.events if event.kind == "reply" and event.method == "Forward"]
    reply.body, reply.text = None, "no such method"
    assert 'Forward("a", "new") → refused: no such method' in run.told(STALE, 3.1)


def test_a_call_to_a_server_that_dies_says_so():
    run = lost_write(1.004)
    run.events = [event for event in run.events if event.method != "Forward" or event.kind not in ("reply", "return")]
    run.events.append(Event(1.005, "fail", "pb-1", "pb-2", 2, "Forward", data=EventData(reason="died")))
    assert 'Forward("a", "new") → the server dies' in run.told(STALE, 3.1)


def test_the_note_in_a_cut_struct_of_go_is_no_field():
    run = Run("pb-1", "pb-2")
    run.message(1.0, "pb-1", "pb-2", "Forward", [{"View": 2, "…": "3 more"}])
    assert "Forward(View=2, …)" in run.all_told(2.0)


def test_long_texts_that_differ_in_the_middle_look_different():
    texts = [50 * "a" + middle + 50 * "z" for middle in "12"]
    assert len({shortened(text, 0, others=texts) for text in texts}) == 2
