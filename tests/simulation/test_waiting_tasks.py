"""Test which tasks the report of a hang shows, and how it counts them."""

from common.snapshot import CodeLine, Snapshot, Task
from labs.cluster import waiting_tasks
from labs.cluster.hang_report import WaitingCall
from labs.go import goroutine_stacks


def goroutine(state: str, callee: str, function: str, creator: str) -> str:
    return (
        f"goroutine 9 [{state}]:\n{callee}(0x1)\n\tkit/some.go:1 +0x1\n"
        f"labs/src/paxos.{function}()\n\tsrc/paxos/paxos.go:32 +0x1\n"
        f"created by labs/src/paxos.{creator}\n\tsrc/paxos/paxos.go:3 +0x1\n\n"
    )


def shown(*tasks: Task) -> str:
    return "\n".join(waiting_tasks.describe_servers({"px-0": Snapshot(tasks=list(tasks))}, (), "goroutine"))


def handler(line: int, activity: str) -> Task:
    return Task("Get", [CodeLine("server.go", line, "Get")], True, activity)


def test_a_proposer_is_shown_but_no_listener_and_no_ticker() -> None:
    text = goroutine("chan receive", "sockets.(*listener).Accept", "Make.func1", "Make")
    text += goroutine("sleep", "time.Sleep", "Make.func2", "Make in goroutine 1")
    text += goroutine("sleep", "time.Sleep", "(*Paxos).propose", "(*Paxos).Start")
    assert (
        shown(*goroutine_stacks.goroutines(text))
        == "  px-0: a goroutine sleeps\n    at src/paxos/paxos.go:32 in propose"
    )


def test_a_ticker_that_waits_for_a_mutex_is_shown() -> None:
    text = shown(*goroutine_stacks.goroutines(goroutine("semacquire", "sync.(*Mutex).Lock", "Make.func2", "Make")))
    assert "a goroutine waits for a mutex" in text
    assert "Every goroutine of px-0 that is not idle waits for a lock." in text


def test_a_loop_that_a_working_handler_shuts_out_comes_first() -> None:
    loop = Task("tick", [CodeLine("server.go", 5, "tick")], False, goroutine_stacks.LOCKING)
    queued = handler(9, goroutine_stacks.LOCKING)
    assert shown(queued, handler(77, goroutine_stacks.CALLING), loop).startswith("  px-0: a goroutine waits")
    assert shown(queued, loop).startswith("  px-0 has not answered Get")


def test_handlers_that_queue_for_a_mutex_leave_room_for_its_holder() -> None:
    text = shown(
        *(handler(line, goroutine_stacks.LOCKING) for line in range(9)), handler(77, goroutine_stacks.SLEEPING)
    )
    assert "it sleeps\n    at server.go:77" in text
    assert "Every goroutine" not in text


def test_a_count_says_if_it_is_incomplete() -> None:
    assert "Get (5 requests)" in shown(*[handler(1, goroutine_stacks.LOCKING)] * 5)
    assert "Get (at least 1000 requests)" in shown(*[handler(1, goroutine_stacks.LOCKING)] * 1500)


def test_a_call_in_go_finds_its_handler() -> None:
    assert WaitingCall("a", "b", "PBServer.Get", 1.0).handler == "Get"
