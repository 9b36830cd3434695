"""A story has the four kinds of evidence, however much else has happened, and little else."""

import re

import pytest

from labs.traces.events import HARNESS, Event, EventData
from tests.story.runs import REAL, STALE, Run, lost_write

LOST = {"time": 1.003, "text": "Forward from pb-1 to pb-2 is lost", "call": 2}
REFUSAL = {"OK": False}


def with_view_service(run):
    run.events.append(Event(0.0, "start", "vs", text="viewserver"))
    return run


def restart(run, t, name, role="pbserver"):
    run.events += [Event(t, "kill", name), Event(t, "start", name, text=role)]


def hang(run):
    run.events += [Event(0.0, "start", "ck-1", text="clerk"), Event(1.0, "call", "ck-1", "", 1, "get", {"key": "a"})]
    return run.told("no answer", 11.0, subject={"asked": "ck-1", "key": "a"}, symptom="hang")


# --- faults ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("was_tried", [True, False])
def test_the_test_is_said_to_pass_without_a_fault_only_if_that_was_tried(was_tried):
    told = lost_write(-1).told(STALE, 3.1, faults=[LOST | {"is_needed": was_tried}])
    assert (f"→ lost\n        ^ The test passes without this: {LOST['text']}." in told) == was_tried


def test_a_needed_fault_is_shown_whatever_its_message_is_about():
    run = lost_write(1.004)
    run.message(1.5, "pb-1", "pb-2", "Forward", [{"Key": "other"}], -1)
    assert "other" not in run.told(STALE, 3.1)
    assert 'Forward(Key="other") → lost' in run.told(STALE, 3.1, faults=[LOST | {"call": 4, "is_needed": True}])


def test_the_heading_warns_if_the_search_has_left_many_faults(snapshot):
    run = lost_write(-1)
    run.told(STALE, 3.1, faults=[LOST] * 39)
    assert "many other faults" in run.heading
    assert run.heading == snapshot


def test_a_needed_fault_of_a_storm_gets_a_line(snapshot):
    fault = {"time": 1.5, "text": "pb-1 is cut off", "is_needed": True}
    story = lost_write(None).told(STALE, 3.1, faults=[fault])
    assert re.search(r"pb-1 is cut off\n +\^", story)
    assert story == snapshot


def test_an_episode_shows_the_stopped_message_and_what_the_test_did_meanwhile(snapshot):
    run = lost_write(2.5)
    run.events.append(Event(1.003, "note", subkind="stop message", data=EventData(call=2)))
    run.operation(3, 1.5, "ck-3", "put", "b", "x", None)
    run.events += [Event(1.6, "cut", "pb-2", "pb-1"), Event(2.4, "note", subkind="release messages")]
    story = run.told(STALE, 3.1)
    assert re.search(r'Forward.*held back.*\n.*meanwhile.*Put\("b", "x"\)', story)
    assert story == snapshot


def test_a_call_on_a_cut_link_dates_the_cut():
    run = lost_write(-1)
    run.events = [each for each in run.events if each.kind != "lose request"]
    failure = Event(1.004, "fail", "pb-1", "pb-2", 2, "Forward", data=EventData(reason="no link"))
    run.events += [Event(0.5, "cut", "pb-1", "pb-2"), failure]
    told = run.told(STALE, 3.1)
    assert told.startswith("0.5000  cut: pb-1 → pb-2\n")
    assert 'Forward("a", "new") → no link\n' in told


def test_real_processes_show_the_cuts_because_the_calls_leave_no_events():
    run = lost_write(None)
    changes = (0.1, "cut"), (0.2, "join"), (0.5, "cut"), (1.2, "join")
    run.events += [Event(t, kind, "pb-1", "pb-2") for t, kind in changes]
    assert run.told(STALE, 3.1, REAL).startswith("0.5000  cut until 1.2000 s: pb-1 → pb-2\n")


def test_a_restart_comes_before_its_ping_even_if_a_clerk_restarts_just_afterwards():
    run = with_view_service(lost_write(1.004))
    restart(run, 2.5, "pb-2")
    run.message(2.501, "pb-2", "vs", "Ping", ["pb-2", 0])
    restart(run, 2.502, "ck-2", "clerk")
    assert "2.5000  pb-2: killed and restarted\n2.5010  pb-2 → vs: Ping(" in run.told(STALE, 3.1)


# --- answers and values ----------------------------------------------------------------------------------------------


@pytest.mark.parametrize("is_computation", [False, True])
def test_the_changes_between_two_answers_that_differ_are_shown(is_computation):
    run = Run("sm-0")
    run.message(1.0, HARNESS, "sm-0", "Join", [7, []])
    run.message(2.0, HARNESS, "sm-0", "Query", [1], reply=["first"])
    for gid in range(5):
        run.message(3.0 + gid, HARNESS, "sm-0", "Leave", [gid])
        run.message(3.5 + gid, HARNESS, "sm-0", "Query", [-1], reply=["newest"])
    run.message(9.0, HARNESS, "sm-0", "Query", [1], reply=["second"])
    subject = {"requests": [run.number, 2], "is_computation": is_computation}
    story = run.told("it failed", 10.0, subject=subject, symptom="wrong")
    assert "3.0000  the test asks for Leave(gid=0) at sm-0, Leave(gid=1) at sm-0" in story
    assert re.findall(r"Leave\(gid=(\d)\)", story) == list("01234")


def test_only_the_writes_of_the_key_are_shown_between_two_gets():
    run = Run("pb-1")
    run.operation(1, 1.0, "ck-1", "get", "a", None, "x")
    run.operation(2, 2.0, "ck-1", "put", "b", "unrelated", None)
    run.operation(3, 3.0, "ck-1", "put", "a", "z", None)
    run.operation(4, 3.5, "ck-1", "put", "a", "last", None)
    run.operation(5, 4.0, "ck-1", "get", "a", None, "y")
    story = run.told("it failed", 5.0, subject={"operations": [5, 1]}, symptom="wrong")
    assert 'the test asks for Put("a", "z")\n' in story


@pytest.mark.parametrize(("seconds", "ending"), [(0.0, ""), (0.5, ", but only at 1.5012 s")])
def test_a_reply_that_is_sent_after_the_wrong_answer_is_not_said_to_be_missing(seconds, ending):
    run = Run("px-0", "px-1")
    run.message(1.0, HARNESS, "px-0", "Max", [], arrives=1.0001, reply={"Seq": 1})
    run.message(1.0, HARNESS, "px-1", "Max", [], arrives=1.0001, reply={"Seq": 2})
    run.events[-2].t = 1.0012 + seconds
    run.events[-1].t = 1.0013 + seconds
    story = run.told("it failed", 2.0, subject={"requests": [1, 2]}, symptom="wrong")
    assert f'the test → px-1: Max() → {{"Seq":2}}{ending}\n' in story


def test_a_reply_that_arrives_after_the_wrong_answer_is_not_said_to_be_lost():
    run = lost_write(1.004)
    (returned,) = [event for event in run.events if (event.kind, event.method) == ("return", "Forward")]
    returned.t = 3.05
    assert 'Forward("a", "new") → Done(), back at 3.0500 s' in run.told(STALE, 3.1)


def test_a_write_that_is_answered_after_the_wrong_answer_is_not_said_to_be_unanswered():
    run = Run("pb-1")
    run.operation(1, 1.0, "ck-1", "put", "a", "new", None)
    run.events[-1].t = 2.5
    run.operation(2, 2.0, "ck-2", "get", "a", None, "ne")
    story = run.told("it failed", 3.0, subject={"operations": [2, 1]}, symptom="wrong")
    assert 'Put("a", "new"), answered only at 2.5000 s' in story


def test_a_lost_put_of_the_empty_string_is_followed_and_other_keys_are_not(snapshot):
    run = Run("pb-1", "pb-2")
    for number, (key, value) in enumerate([("a", "old"), ("a", ""), ("", "old"), ("long", "")], 1):
        run.operation(number, number, "ck-1", "put", key, value, None)
        run.message(number + 0.001, "ck-1", "pb-1", "Write", [{"Key": key, "Value": value}])
        run.message(number + 0.003, "pb-1", "pb-2", "Forward", [{"Key": key, "Value": value}])
    run.operation(5, 5.0, "ck-1", "get", "a", None, "old")
    run.message(5.001, "ck-1", "pb-2", "Read", ["a"], reply=["old"])
    story = run.told("it failed", 6.0, subject={"operations": [5, 1, 2]}, symptom="wrong")
    assert re.findall(r'Key="(.*?)", Value="(.*?)"', story) == [("a", "old"), ("a", ""), ("a", "")]
    assert story == snapshot


def test_a_shard_that_arrives_between_two_tries_is_shown_because_of_its_table_of_clients():
    run = Run("kv-100-0", "kv-101-0")
    run.operation(1, 1.0, "ck-1", "append", "a", "D", None)
    run.events[-1].t = 2.1
    run.message(1.001, "ck-1", "kv-100-0", "Write", ["a", "D"])
    run.events[-1].kind = "lose reply"
    run.message(1.5, "kv-101-0", "kv-100-0", "Give", [{"Shard": 3, "Seen": {"17": 4}}])
    run.message(2.0, "ck-1", "kv-100-0", "Write", ["a", "D"])
    run.operation(2, 3.0, "ck-1", "get", "a", None, "DD")
    assert "Give(Shard=3" in run.told("it failed", 4.0, subject={"operations": [2, 1], "shard": 7}, symptom="wrong")


def test_a_message_in_which_key_and_value_are_swapped_is_about_another_key():
    run = lost_write(None)
    run.message(1.5, "pb-1", "pb-2", "Forward", [{"Key": "new", "Value": "a"}])
    assert "Forward" not in run.told(STALE, 3.1)


def test_a_refused_try_is_shown_if_the_retry_is_answered_without_a_forward():
    run = lost_write(None)
    run.message(1.0005, "ck-1", "pb-1", "Write", ["a", "new"], 1.0006, REFUSAL)
    assert '{"OK":false}' in run.told(STALE, 3.1)


def test_a_lost_change_is_shown_with_an_earlier_one_that_has_the_same_id():
    run = Run("sm-0")
    for gid in (1, 2):
        run.message(gid, HARNESS, f"mck-{gid}", "Leave", [gid], gid + 0.5)
        run.message(gid + 0.1, f"mck-{gid}", "sm-0", "Change", [{"Client": 7, "Seq": 1, "GID": gid}])
    run.message(3, HARNESS, "sm-0", "Read", [], reply=[2])
    assert run.told("it failed", 4, subject={"requests": [5, 3]}, symptom="wrong").count("Client=7, Seq=1") == 2


def test_a_wrong_view_shows_the_last_restart_that_the_test_has_played():
    run = with_view_service(Run())
    for view, number in enumerate((0, 1, 0, 3, 4, 5, 6), 1):
        run.message(view, HARNESS, "vs", "Ping", ["pb-1", number], reply=[view, "pb-1", ""])
    told = run.told("it failed", 9, subject={"view": 7, "requests": [7]}, symptom="wrong")
    assert told.startswith('3.0000  the test → vs: Ping(me="pb-1", viewnum=0)')


def test_of_two_compared_reads_the_append_that_one_lacks_is_followed():
    run = Run("pb-1")
    for number, value in enumerate(("lost ", "kept "), 1):
        run.operation(number, number, "ck-1", "append", "a", value, None)
    for number, result in ((3, "lost kept "), (4, "kept ")):
        run.operation(number, number, "ck-1", "get", "a", None, result)
    assert 'Append("a", "lost ")' in run.told("it failed", 5, subject={"operations": [4, 2, 3]}, symptom="wrong")


def test_a_server_that_has_missed_the_write_is_shown_with_its_last_copy_of_the_data():
    for forwarded in (None, 1.004):
        run = lost_write(forwarded)
        run.message(0.5, "pb-1", "pb-2", "Transfer", [2, {"a": "old"}])
        assert ("Transfer" in run.told(STALE, 3.1)) == (forwarded is None)


def test_each_late_copy_is_told_because_the_last_may_be_harmless():
    run = lost_write(1.004)
    run.events += [Event(t, "arrive", "pb-1", "pb-2", 2, "Forward") for t in (2.2, 2.4)]
    assert run.told(STALE, 3.1).count("arrives at pb-2 again") == 2


def test_a_wrong_computation_shows_only_its_input_its_output_and_the_faults():
    run = Run("sm-0", "sm-1")
    for t, method in ((1.0, "Before"), (2.0, "Change"), (3.0, "After")):
        run.message(t, HARNESS, "sm-0", method, [])
        run.message(t, "sm-0", "sm-1", "Accept", [], -1)
    restart(run, 2.5, "sm-0")
    told = run.told("uneven", 4.0, subject={"requests": [5, 1, 3], "is_computation": True}, symptom="wrong")
    rows = "Before", "Accept, 3 requests lost", "Change", "sm-0: killed and restarted", "After"
    assert all(part in row for part, row in zip(rows, told.splitlines(), strict=True))


def test_wrong_data_is_followed_back_to_the_transfer_that_was_lost():
    run = lost_write(None)
    run.events.append(Event(0.0, "start", "pb-3", text="pbserver"))
    run.message(1.5, "pb-1", "pb-3", "Transfer", [2, {"a": "new"}], -1)
    run.message(1.6, "pb-1", "pb-3", "Finish", [2])
    run.message(2.5, "pb-3", "pb-2", "Transfer", [3, {}])
    told = run.told(STALE, 3.1)
    assert all(text in told for text in ('Transfer(2, {"a":"new"}) → lost', "Finish(2)", "Transfer(3, {})"))


def test_a_disagreement_shows_the_first_ballot_that_contradicts_the_decision():
    run = Run("px-0", "px-1", "px-2")
    for ballot in range(1, 30):
        for peer in ("px-1", "px-2"):
            run.message(ballot, "px-0", peer, "Prepare", [{"Seq": 0, "N": ballot}])
            if value := {7: "x", 9: "y", 15: "y", 19: "y"}.get(ballot):
                run.message(ballot + 0.5, "px-0", peer, "Accept", [{"Seq": 0, "N": ballot, "V": value}])
    told = run.told("it failed", 40.0, subject={"instance": 0, "values": ["y", "x"]}, symptom="wrong")
    assert all(f"{method}(Seq=0, N={ballot}" in told for method in ("Prepare", "Accept") for ballot in (7, 9, 19))
    assert len(told.splitlines()) == 7


def test_a_wrong_min_shows_the_latest_done_values_whatever_their_instance():
    run = Run("px-0", "px-1")
    for seq in (1, 8):
        run.message(seq, "px-1", "px-0", "Decide", [{"Seq": seq, "Done": seq - 2}])
    run.message(9, HARNESS, "px-0", "Min", [], reply=["Number", 7])
    told = run.told("it failed", 10, subject={"instance": 1, "requests": [3]}, symptom="wrong")
    assert told.startswith("8.0000  px-1 → px-0: Decide(Seq=8, Done=6)")


def test_a_proposer_that_reports_the_other_value_is_shown_to_get_it():
    run = Run("px-0", "px-1")
    run.message(1, "px-0", "px-1", "Accept", [{"Seq": 0, "V": "x"}])
    run.message(2, "px-1", "px-0", "Accept", [{"Seq": 0, "V": "y"}])
    run.message(3, "px-0", "px-1", "Decide", [{"Seq": 0, "V": "x"}])
    subject = {"asked": "px-1", "instance": 0, "values": ["x", "y"]}
    assert 'Decide(Seq=0, V="x")' in run.told("it failed", 4, subject=subject, symptom="wrong")


def test_a_crash_shows_no_operation_that_merely_waits_at_the_same_time():
    run = Run("pb-1", "pb-2")
    for number, value in enumerate(("fatal", "harmless"), 1):
        run.events.append(Event(1.0, "call", f"ck-{number}", "", number, "put", {"key": "a", "value": value}))
    run.message(1.1, "pb-1", "pb-2", "Forward", ["a", "fatal"])
    run.events.append(Event(1.2, "crash", "pb-2", text="KeyError"))
    told = run.told("it failed", 1.2, subject={"servers": ["pb-2"]}, symptom="stop")
    assert ("fatal" in told, "harmless" in told) == (True, False)


# --- hangs -----------------------------------------------------------------------------------------------------------


def test_a_hang_follows_the_calls_from_the_clerk_whatever_key_they_name():
    run = with_view_service(Run("pb-1", "pb-2", "pb-3"))
    restart(run, 0.5, "pb-2")
    run.message(0.6, "pb-2", "vs", "Ping", ["pb-2", 0])
    for number in range(99):
        run.message(1.1 + number / 10, "ck-1", "pb-1", "Read", ["a"], reply=REFUSAL)
        run.message(1.1 + number / 10, "pb-1", "pb-2", "Forward", [{"Key": "b"}], reply=REFUSAL)
        run.message(1.1 + number / 10, "pb-3", "vs", "Ping", ["pb-3", 2])
    told = hang(run)
    assert 'pb-1 → pb-2: Forward(Key="b"), 99 times until 10.9000 s → {"OK":false}' in told
    assert 'Ping(me="pb-2", viewnum=0)' in told
    assert "pb-3" not in told


def test_a_repeated_request_is_counted_until_the_end_despite_delays_losses_and_other_requests():
    run = Run("kv-1", "kv-2")
    for number in range(99):
        t = 1.1 + number / 10
        run.message(t, "ck-1", "kv-1", "Read", ["a"], reply=REFUSAL)
        run.message(t, "kv-1", "kv-2", "Has", [9], reply=REFUSAL)
        run.message(t, "kv-1", "kv-2", "Has", [8], {5: t + 0.3, 50: -1}.get(number), REFUSAL)
    told = hang(run)
    assert "1.1000  kv-1 → kv-2: Has(8), 98 times until 10.9000 s" in told
    assert told.count("Has(") == 1


def test_a_count_across_a_gap_in_the_trace_is_a_lower_bound():
    run = Run("kv-1")
    run.events.append(Event(5.0, "note", text="events are missing", subkind="gap"))
    for number in range(1, 10):
        run.message(1.5 + number, "ck-1", "kv-1", "Read", ["a"], reply=REFUSAL)
    assert "at least 9 times" in hang(run)


def test_a_hang_shows_the_message_that_was_lost_and_never_sent_again():
    run = Run("pb-1", "pb-2")
    run.message(0.5, "pb-1", "pb-2", "Transfer", [2, {}], -1)
    run.message(1.1, "ck-1", "pb-2", "Read", ["a"], reply=REFUSAL)
    assert "Transfer(2, {}) → lost" in hang(run)


def test_a_hang_shows_the_last_refusal_although_it_is_about_another_key():
    run = Run("pb-1", "pb-2")
    run.message(0.5, "pb-1", "pb-2", "Forward", [{"Key": "b"}], reply=REFUSAL)
    run.message(1.1, "ck-1", "pb-1", "Read", ["a"], reply=REFUSAL)
    assert 'Forward(Key="b") → {"OK":false}' in hang(run)


def test_an_endless_loop_shows_the_requests_up_to_the_unanswered_one(snapshot):
    run = Run("sm-0")
    for gid in (1, 2):
        run.message(gid, HARNESS, "sm-0", "Leave", [gid])
    del run.events[-2:]
    story = run.told("a loop", 2.001, subject={"servers": ["sm-0"], "is_busy": True}, symptom="hang")
    assert re.findall(r"gid=(\d)\) → (.*)", story) == [("1", "Done()"), ("2", "no reply")]
    assert story == snapshot


def test_a_call_on_a_cut_link_says_when_the_link_returned():
    run = Run("pb-1", "pb-2")
    run.events += [Event(0.2, "cut", "pb-1", "pb-2"), Event(0.7, "join", "pb-1", "pb-2")]
    run.message(0.5, "pb-1", "pb-2", "Transfer", [2], -1)
    run.events[-1].kind = "fail"
    run.message(1.1, "ck-1", "pb-2", "Read", ["a"], reply=REFUSAL)
    assert "cut until 0.7000 s: pb-1 → pb-2\n 0.5000  pb-1 → pb-2: Transfer(2) → no link\n" in hang(run)


def test_a_hang_shows_the_earlier_step_of_the_move_at_the_end_of_the_chain():
    run = Run("kv-100-0", "kv-101-0", "kv-102-0")
    for t, number in ((0.5, 9), (0.6, 11)):
        run.message(t, "kv-102-0", "kv-101-0", "Has", [{"Shard": 2, "Num": number}])
    for number in range(1, 10):
        run.message(1.5 + number, "ck-1", "kv-100-0", "Read", ["a"], reply=REFUSAL)
        run.message(1.5 + number, "kv-100-0", "kv-101-0", "Fetch", [{"Shard": 5, "Num": 10}], reply=REFUSAL)
        run.message(1.5 + number, "kv-101-0", "kv-102-0", "Fetch", [{"Shard": 2, "Num": 9}], reply=REFUSAL)
    run.message(0.7, "kv-100-0", "kv-102-0", "Give", [{"Shard": 8, "Num": 2}], -1)
    told = hang(run)
    assert "Has(Shard=2, Num=9) → Done()" in told
    assert "Give(Shard=8, Num=2) → lost" in told
