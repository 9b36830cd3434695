"""Test saved sessions: as a script they can be run again, and as a test they pass in both worlds."""

import shutil
from pathlib import Path

import pytest

from tests.commands import ROOT, lab
from tests.live.sessions import answers, script, up

pytestmark = pytest.mark.slow


SESSION = (
    "put a old",
    "stream log by ck-2",
    "wait 0.3",
    "kill pb-1",
    "until view pb-2 pb-3",
    "stop ck-2",
    "add",
    "hold pb-4 vs",  # hold back the Pings of the idle server
    "deliver pb-4 vs 1",
    "drop pb-4 vs 2",
    "release pb-4 vs",
    "append a x",
    "hold pb-2 pb-3",
    "append a y",
    "release pb-2 pb-3",
    "until answered",
    "hold-replies ck-1 pb-2",
    "append a z",
    "deliver ck-1 pb-2 1",
    "release ck-1 pb-2",
    "until answered",
    "tap pb-3 delay=0.01",
    "cut pb-3 pb-2",
    "heal",
    'put "it\'s \\"odd\\"" "a\\\\b"',
    "get a",
)


def test_a_session_can_be_saved_as_a_script_and_as_a_test(tmp_path: Path) -> None:
    done = up(tmp_path, "lab1", *SESSION, "save again.lab", "save saved.py")
    assert done.returncode == 0, done.stdout
    assert answers(done)["get a"].startswith('"oldxyz"')
    kept = (tmp_path / "again.lab").read_text().splitlines()
    assert set(SESSION) <= set(kept), "the script must contain every command as it was typed"

    again = up(tmp_path, "lab1", options=("--script", "again.lab"))
    assert again.returncode == 0, again.stdout
    assert answers(again)["get a"].startswith('"oldxyz"')

    saved = (tmp_path / "saved.py").read_text()
    for line in (
        'await asking.check(ck_1, "a", "oldxyz")',
        'late_1 = cluster.spawn(ck_1.append("a", "y"))',
        'await asking.put(ck_1, "it\'s \\"odd\\"", "a\\\\b")',
        'await held_request(cluster, "pb-4", "vs", 1)',
    ):
        assert f"    {line}\n" in saved
    test = ["test", tmp_path / "saved.py", "-n0"]
    tested = lab(*test, "--out", tmp_path / "out", "--world=both", "--seeds=2", status=0)
    assert "2 passed" in tested.stdout

    (tmp_path / "saved.py").write_text(saved.replace('"oldxyz"', '"oldxz"'))
    failed = lab(*test, "--out", tmp_path / "out-2", "--world=sim", "--seed=1", status=1)
    assert 'Get("a") gave "oldxyz", expected "oldxz"' in " ".join(failed.stdout.split()).replace("by ck-1 ", "")


def test_a_script_ends_at_an_unexpected_result(tmp_path: Path) -> None:
    file = script(tmp_path, "# a remark", "put a 1", "expect a 2", "kill pb-1")
    done = up(tmp_path, "lab1", options=("--script", str(file)))
    assert done.returncode == 1
    assert f'! {file}, line 3: expect a 2: expected "2", got "1"' in done.stdout
    assert "kill" not in done.stdout.partition("line 3")[2]


@pytest.mark.parametrize(
    ("word", "options"),
    [("quit", ()), ("exit", ("--web",)), ("  q ", ("--data", "data"))],
    ids=["plain", "web", "data"],
)
def test_quit_in_a_script_ends_the_session(tmp_path: Path, word: str, options: tuple[str, ...]) -> None:
    """With `--web` or `--data`, the end of the input alone would not end the session."""
    file = script(tmp_path, "put a 1", word, "put b 2")
    done = up(tmp_path, "lab2", "put c 3", options=("--script", str(file), *options))
    assert done.returncode == 0, done.stdout
    assert list(answers(done)) == ["put a 1"]
    assert "put a 1" in (tmp_path / "run/kvpaxos/session.lab").read_text().splitlines()


@pytest.mark.parametrize(("first_line", "status"), [("wait 0", 0), ("nonsense", 1)])
def test_quit_in_an_inner_script_ends_the_session_with_its_status(tmp_path: Path, first_line: str, status: int) -> None:
    (tmp_path / "inner.lab").write_text("put a 1\nquit\nput b 2\n")
    (tmp_path / "outer.lab").write_text("run inner.lab\nput c 3\n")
    done = up(tmp_path, "lab1", first_line, "run outer.lab", "put d 4")
    assert done.returncode == status, done.stdout
    assert list(answers(done)) == [first_line, "run outer.lab", "put a 1"]


def test_a_script_that_runs_itself_is_stopped(tmp_path: Path) -> None:
    file = script(tmp_path, "run commands.lab")
    done = up(tmp_path, "shardmaster", options=("--script", str(file)))
    assert done.returncode == 1
    assert "does commands.lab run itself?" in done.stdout


def test_a_test_file_without_a_suite_is_refused(tmp_path: Path) -> None:
    (tmp_path / "test_x.py").write_text("SUITE = 'something'\n")
    done = lab("test", tmp_path / "test_x.py", status=2)
    assert "not a file of graded tests" in done.stderr
    assert 'SUITE = "viewservice"' in done.stderr


def test_a_disk_can_fail_and_be_lost_and_a_saved_test_does_the_same(tmp_path: Path) -> None:
    faults = ("disk kv-1 slow", "disk kv-1 sound", "disk kv-0 broken", "disk kv-0 lost")
    session = ("kill kv-0", "disk kv-0 lost", "disk kv-0 damaged", "restart kv-0", "put a 1", "save saved.py")
    done = up(tmp_path, "kvpaxos", *faults, *session, options=("--disks",))
    assert "! kv-0 is running. Kill it first" in done.stdout
    assert "the disk of kv-0 is lost" in done.stdout
    assert 'a disk cannot be "broken". Choose one of slow, full, failing, sound, lost, damaged' in done.stdout
    assert "kv-0 is running again, with its disk" in done.stdout
    saved = (tmp_path / "saved.py").read_text()
    assert 'await cluster.start("kvpaxos", "kv-0", servers=["kv-0", "kv-1", "kv-2"], disk=True)' in saved
    assert '    cluster.disturb_disk("kv-1", DiskFaults(delay=1.0))\n' in saved
    assert '    cluster.disturb_disk("kv-1", DiskFaults())\n' in saved
    assert '    cluster.lose_disk("kv-0")\n' in saved
    assert '    cluster.flip_bit("kv-0")\n' in saved
    assert "lab up kvpaxos --disks --script" in next((tmp_path / "run").rglob("session.lab")).read_text()
    assert '"disk fault","src":"kv-0"' in next((tmp_path / "run").rglob("trace.jsonl")).read_text()


def test_any_request_can_be_sent_and_a_saved_test_expects_the_same_reply(tmp_path: Path) -> None:
    late = ("cut ck-1 counter", "send ck-1 Increment", "heal", "until answered")
    done = up(tmp_path, "counter", "status", "send ck-2 Increment", *late, "send counter GetCount", "save saved.py")
    assert done.returncode == 0, done.stdout
    assert "cut" not in answers(done)["status"], "there is no link to a clerk, so it is not cut"
    assert "ck-1: Increment(): Count(value=2)" in done.stdout
    assert 'GetCount())), "Count(value=2)")' in (tmp_path / "saved.py").read_text()
    lab("test", tmp_path / "saved.py", "-n0", "--out", tmp_path / "out", "--world=sim", "--seed=1", status=0)


def test_sent_operations_are_in_the_history_and_a_failed_expectation_is_saved(tmp_path: Path) -> None:
    lines = "send ck-1 Put a 1", "send kv-0 Put b 3", "send ck-2 Append a x", "send ck-1 Get a", "check", "expect a 2"
    done = up(tmp_path, "lab2", *lines, "save saved.py", "save again.lab")
    assert answers(done)["send ck-1 Get a"] == "Value(value='1x')"
    assert "refused" in answers(done)["send kv-0 Put b 3"]
    assert answers(done)["check"].startswith("linearizable")
    assert "expect a 2" in (tmp_path / "again.lab").read_text().splitlines()
    failed = lab("test", tmp_path / "saved.py", "-n0", "--out", tmp_path / "out", "--world=sim", "--seed=1", status=1)
    assert 'gave "1x", expected "2"' in " ".join(failed.stdout.split())


def test_a_check_that_fails_gives_the_exit_status_1(tmp_path: Path) -> None:
    shutil.copytree(ROOT / "examples/lab2-textbook/lab2_kvpaxos", tmp_path / "mine/lab2_kvpaxos")
    with (tmp_path / "mine/lab2_kvpaxos/kvpaxos/clerk.py").open("a") as file:
        file.write("async def get(self, key): return 'never written'\nClerk.get = get\n")
    done = up(tmp_path, "lab2", *["put a 1"] * 4, "status", "get a", "check", options=("--submission", "mine"))
    assert "lead" not in answers(done)["status"], "basic Paxos has no leader"
    assert answers(done)["check"].startswith("! not linearizable")
    assert done.returncode == 1
