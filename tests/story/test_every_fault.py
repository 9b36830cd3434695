"""A story has every fault that touches its processes, and says where it leaves out calls."""

import re

from labs.traces.events import HARNESS, Event, EventData
from tests.story.runs import STALE, Run, lost_write


def restart(run, t, name, role):
    run.events += [Event(t, "kill", name), Event(t, "start", name, text=role)]


def lose_reply(run, t, src, dst, method, body):
    run.message(t, src, dst, method, body)
    run.events[-1].kind = "lose reply"


def refuse_dial(run, t, src, dst, reason):
    run.events.append(Event(t, "note", src, subkind="refused dial", data=EventData(link=(src, dst), reason=reason)))


def texts(told):
    return [row.split("  ", 1)[1] for row in told.splitlines()]


def test_each_restart_of_a_clerk_stands_between_its_requests():
    run = Run("pb-1")
    run.events.append(Event(0.0, "start", "ck-1", text="clerk"))
    for number, (t, seq, value) in enumerate([(1.0, 1, "a"), (1.5, 2, "c"), (3.0, 1, "b")], 1):
        run.operation(number, t, "ck-1", "append", "k", value, None)
        run.message(t + 0.001, "ck-1", "pb-1", "Append", [{"Id": "ck-1", "Seq": seq, "Key": "k", "Value": value}])
    for t in (2.0, 4.0, 5.0):
        restart(run, t, "ck-1", "clerk")
    run.operation(4, 6.0, "ck-1", "get", "k", None, "ac")
    subject = {"asked": "ck-1", "key": "k", "values": ["b"], "operations": [4, 3]}
    assert texts(run.told("a write is lost", 7.0, subject=subject, symptom="wrong")) == [
        'ck-1 → pb-1: Append(Id="ck-1", Seq=1, Key="k", Value="a") → Done()',
        "ck-1: killed and restarted",
        'ck-1 → pb-1: Append(Id="ck-1", Seq=1, Key="k", Value="b") → Done() (1 other call not shown)',
        "ck-1: killed and restarted (the last of 2 since 4.0000 s)",
        'ck-1 gets "ac" for Get("k")',
    ]


def test_the_wrong_answer_counts_the_writes_that_are_not_shown():
    run = lost_write(None)
    run.operation(3, 1.5, "ck-1", "append", "a", "more", None)
    run.operation(4, 1.6, "ck-1", "append", "z", "other", None)
    subject = {"asked": "ck-2", "key": "a", "values": ["new"], "operations": [2, 1]}
    assert run.told(STALE, 3.1, subject=subject).endswith('for Get("a") (1 earlier write not shown)')


def test_a_restart_stands_between_two_uses_of_a_ballot():
    run = Run("px-0", "px-1")
    for t, value in ((1.0, "old"), (3.0, "new")):
        run.message(t, "px-0", "px-1", "Accept", [5, value])
        restart(run, t + 1, "px-0", "pbserver")
    assert re.search(r'5, "old".*\n2.0000  px-0: killed and restarted\n.*5, "new"', run.all_told(5.0))


def test_repeated_losses_share_a_row_with_their_number():
    run = lost_write(1.004)
    for number in range(300):
        lose_reply(run, 1.1 + number / 1000, "pb-1", "pb-2", "Forward", [{"Key": "other", "N": number}])
    assert "1.1020  pb-1 → pb-2: Forward, 300 replies lost until 1.4010 s\n" in run.told(STALE, 3.1)


def test_the_faults_of_a_bystander_and_those_that_are_over_have_no_row():
    plain = lost_write(1.004).told(STALE, 3.1)
    run = lost_write(1.004)
    lose_reply(run, 0.5, "pb-1", "pb-2", "Sync", [])
    lose_reply(run, 1.5, "ck-9", "pb-2", "Read", ["z"])
    run.events += [Event(0.2, "cut", "pb-1", "pb-2"), Event(0.3, "join", "pb-1", "pb-2")]
    run.events.append(Event(1.2, "cut", "ck-9", "pb-1"))
    assert run.told(STALE, 3.1) == plain


def test_cuts_that_come_and_go_between_two_rows_share_one():
    run = lost_write(1.004)
    for number in range(5):
        t = 1.1 + number / 10
        run.events += [Event(t, "cut", "pb-1", "pb-2"), Event(t + 0.05, "join", "pb-1", "pb-2")]
    assert "1.1000  5 cuts until 1.5500 s: pb-1 → pb-2\n" in run.told(STALE, 3.1)


def test_refused_dials_are_counted_by_their_reason():
    run = lost_write(None)
    run.events.append(Event(0.9, "cut", "pb-1", "pb-2"))
    for t in (1.003, 1.1, 1.2):
        refuse_dial(run, t, "pb-1", "pb-2", "no link")
    refuse_dial(run, 2.5, "pb-2", "pb-1", "not listening")
    told = run.told(STALE, 3.1)
    assert "1.0030  pb-1 → pb-2: Dial, 3 times until 1.2000 s → no link\n" in told
    assert "2.5000  pb-2 → pb-1: Dial → nobody listens there\n" in told


def test_the_dials_over_a_repaired_link_do_not_share_a_line_with_those_that_go_on():
    run = lost_write(None)
    run.events += [Event(0.0, "start", "pb-3", text="pbserver"), Event(0.9, "cut", "pb-2", "pb-1")]
    run.events += [Event(0.9, "cut", "pb-2", "pb-3"), Event(1.3, "join", "pb-2", "pb-1")]
    for t, server in [(1.1, "pb-1"), (1.1, "pb-3"), (1.2, "pb-1"), (2.9, "pb-3")]:
        refuse_dial(run, t, "pb-2", server, "no link")
    told = run.told(STALE, 3.1)
    assert "pb-2 → pb-1: Dial, 2 times until 1.2000 s" in told
    assert "pb-2 → pb-3: Dial, 2 times until 2.9000 s" in told


def test_the_losses_towards_another_group_do_not_hide_those_within_the_group():
    run = lost_write(None)
    run.events += [Event(0.0, "start", "vs", text="viewserver"), Event(0.0, "start", "pb-3", text="pbserver")]
    for t in (1.1, 1.2):
        lose_reply(run, t, "pb-1", "vs", "Ping", ["pb-1", 2])
    lose_reply(run, 1.3, "pb-1", "pb-3", "Beat", [2])
    told = run.told(STALE, 3.1)
    assert "pb-1 → vs: Ping, 2 replies lost" in told
    assert "pb-1 → pb-3: Beat, 1 reply lost" in told


def test_a_ping_is_not_replaced_by_an_equal_one_with_another_reply():
    run = Run("vs")
    for t, primary in ((1.0, "pb-1"), (2.0, "")):
        run.message(t, HARNESS, "vs", "Ping", {"me": "pb-1", "viewnum": 0}, reply={"viewnum": 1, "primary": primary})
    run.message(3.0, HARNESS, "vs", "GetView", [], reply={"viewnum": 1, "primary": ""})
    told = run.told("wrong view", 4.0, subject={"asked": "vs", "request": "GetView", "view": 1}, symptom="wrong")
    assert re.match(r'1.0000 .*"primary":"pb-1"}\n2.0000 .*"primary":""}\n', told)
