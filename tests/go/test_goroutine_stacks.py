"""Read the stacks of goroutines. No compiler is needed."""

from common.snapshot import CodeLine, Task
from labs.go import goroutine_stacks

TEXT = """goroutine 1 [select (no cases)]:
main.main()
\tkit/main/main.go:40 +0x308

goroutine 7 gp=0xc000003c00 m=nil [semacquire, 2 minutes]:
sync.(*Mutex).Lock(...)
\t/usr/lib/go/src/sync/mutex.go:90
labs/src/paxos.(*Paxos).propose.func1({0x5dc208, 0xc0000182a0})
\tsrc/paxos/my paxos.go:52 +0x1d fp=0xc000032568 sp=0xc0000324f8 pc=0x4a9067
...12 frames elided...
labs/src/paxos.first[...](0x1)
\tsrc/paxos/paxos.go:9 +0x1d
labs/kit/internal/node.Dispatcher.run(0x2)
\tkit/internal/node/server.go:150 +0x1
created by labs/src/paxos.Make in goroutine 1
\tsrc/paxos/paxos.go:3 +0x25
"""


def test_only_the_lines_of_the_solution_are_kept():
    places = [CodeLine("src/paxos/paxos.go", 9, "first[...]"), CodeLine("src/paxos/my paxos.go", 52, "propose.func1")]
    assert goroutine_stacks.goroutines(TEXT) == [
        Task("first[...]", places, True, "waits for a mutex", is_from_start=True)
    ]


def test_a_message_begins_with_the_innermost_line():
    text = goroutine_stacks.format_top_frames(goroutine_stacks.goroutines(TEXT))
    assert text.endswith("\n  called from src/paxos/paxos.go:9 in first[...]")


def test_a_text_that_was_cut_anywhere_can_be_read():
    assert {len(goroutine_stacks.goroutines(TEXT[:end])) for end in range(len(TEXT))} == {0, 1}


def test_a_waiting_goroutine_has_the_line_that_took_its_mutex_and_not_that_of_a_helper():
    holder = """mutex taken by
sync.(*Mutex).Lock(...)
\t/usr/lib/go/src/sync/lab.go:21 +0x5
labs/src/paxos.(*Paxos).lock(...)
\tsrc/paxos/paxos.go:20 +0x1d
labs/src/paxos.(*Paxos).unblock(...)
\tsrc/paxos/paxos.go:31 +0x1d
labs/src/paxos.(*Paxos).Start(...)
\tsrc/paxos/paxos.go:40 +0x1d
"""
    (task,) = goroutine_stacks.goroutines(TEXT.replace("created by", holder + "created by"))
    assert task.locked_at == CodeLine("src/paxos/paxos.go", 31, "unblock")
    assert task.places == goroutine_stacks.goroutines(TEXT)[0].places
    assert task.is_from_start
