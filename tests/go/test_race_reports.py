"""Read the reports of Go's race detector. No compiler is needed."""

import pytest

from labs.course.tracebacks import location_in_log
from labs.go import race_reports
from labs.scoring.server_errors import with_server_error
from labs.traces.findings import Finding

MAP = ("runtime.mapassign_faststr", "/usr/lib/go/src/runtime/map_faststr.go:203")
APPLY = ("labs/kv.(*Server).apply", "kv/server.go:2")
PUT = ("labs/kv.(*Server).Put", "kv/server.go:30")
CALL = ("labs/kv.call", "kv/call.go:7")
HANDLER = ("labs/kit/internal/node.handlerOf.func1", "kit/internal/node/server.go:97")
DISPATCH = ("labs/kit/internal/node.dispatch", "kit/internal/node/server.go:184")
FLATTEN = ("labs/kit/internal/wire.Rules.Flatten", "kit/internal/wire/values.go:89")
FILL = ("labs/kit/internal/wire.Rules.Fill", "kit/internal/wire/values.go:240")
REPLY = ("labs/kit/internal/node.flattenReply", "kit/internal/node/server.go:111")
KIT_CALL = ("labs/kit.CallWithin", "kit/kit.go:38")
ROLE = ("main.getShards", "kit/main/shardkv.go:42")


def stack(*frames):
    return "".join(f"  {function}()\n      {place} +0x1d\n" for function, place in frames)


def report(read, started=()):
    """Return a log in which `apply` races with the stack `read`."""
    return (
        "12:00:00.000000 a is ready\n==================\nWARNING: DATA RACE\n"
        f"Read at 0x00c00001e0f8 by goroutine 8:\n{read}\n"
        f"Previous write at 0x00c00001e0f8 by main goroutine:\n{stack(MAP, APPLY, PUT, HANDLER, DISPATCH)}\n"
        f"Goroutine 8 (running) created at:\n{stack(*started)}==================\n"
    )


def accesses(log, source=None):
    return race_reports.summary("a", log, source).split("\n")[1:]


def test_both_accesses_have_their_innermost_line_and_the_write_comes_first(tmp_path):
    (tmp_path / "kv").mkdir()
    (tmp_path / "kv/server.go").write_text("package kv\n\tkv.data[key] = value\n")
    log = report(stack(MAP, CALL, PUT), [PUT])
    assert accesses(log) == ["write at kv/server.go:2 in apply", "read at kv/call.go:7 in call"]
    assert accesses(log, tmp_path)[0] == "write at kv/server.go:2 in apply: kv.data[key] = value"


def test_a_summary_counts_as_a_race_at_its_first_line():
    summary = race_reports.summary("a", report(stack(CALL)), None)
    assert with_server_error(Finding(), summary).server_error == "data race"
    assert location_in_log(summary) == "kv/server.go:2"


@pytest.mark.parametrize(
    ("frames", "started", "said"),
    [
        ([FLATTEN, REPLY, HANDLER, DISPATCH], [], "read while the kit encodes a reply"),
        ([FLATTEN, KIT_CALL, CALL, PUT, HANDLER], [], "server.go:30 in Put, while the kit encodes the arguments"),
        ([FILL, HANDLER, DISPATCH], [], "read while the kit decodes the arguments"),
        ([FILL, KIT_CALL, CALL, HANDLER], [], "at kv/call.go:7 in call, while the kit stores the reply"),
        ([FILL], [CALL], "at kv/call.go:7 in call, while the kit stores the reply"),
        ([KIT_CALL, CALL], [], "while the kit clears the reply"),
        ([ROLE, DISPATCH], [], "read while the kit reads a result"),
    ],
)
def test_an_access_in_the_kit_is_explained(frames, started, said):
    own, kit, advice = accesses(report(stack(*frames), started))
    assert own == "write at kv/server.go:2 in apply"
    assert said in kit
    assert advice.endswith(".")
    assert "?" not in advice


def test_an_access_without_a_stack_names_the_start_of_its_goroutine():
    log = report("  [failed to restore the stack]\n", [PUT])
    assert accesses(log)[1].endswith("started at kv/server.go:30 in Put")


def test_the_output_of_other_goroutines_is_ignored():
    log = report(stack(CALL).replace("\n", "\n12:00:00.000001 a at other.go:5\n"))
    assert accesses(log)[1] == "read at kv/call.go:7 in call"


@pytest.mark.parametrize(("error", "kind"), [("writes", "write"), ("iteration and map write", "read")])
def test_a_race_on_a_map_that_go_itself_notices_has_one_line(error, kind):
    log = f"""fatal error: concurrent map {error}

goroutine 7 [running]:
labs/kv.(*Server).apply(0xc000012345)
\tkv/server.go:2 +0x1d

goroutine 1 [select]:
labs/kit/internal/node.flattenReply()
\tkit/internal/node/server.go:111 +0x1d
"""
    known, other = accesses(log)
    assert known == f"{kind} at kv/server.go:2 in apply"
    assert "--race" in other


def test_a_log_that_was_cut_anywhere_can_be_read():
    log = report(stack(CALL), [PUT])
    assert {len(accesses(log[:end])) for end in range(len(log))} == {0, 2}
