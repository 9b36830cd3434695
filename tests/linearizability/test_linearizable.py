"""Test `lab linearizable` and `lab recheck`: exit status, output, JSON and the HTML page."""

import json
import os
import re
import shutil
import subprocess
import sys
import threading
from html.parser import HTMLParser
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from labs.cli import lab
from labs.linearizability.files import check_commands
from labs.support.exit_status import BadUsage
from tests import commands

PUT = '{"client": "1", "op": "put", "key": "k", "value": "a", "call": 1, "return": 2}'
STALE = '{"client": "2", "op": "get", "key": "k", "result": "", "call": 3, "return": 4}'
FRESH = '{"client": "2", "op": "get", "key": "k", "result": "a", "call": 3, "return": 4}'


def judge(tmp_path: Path, *lines: str, options: tuple[str, ...] = ()) -> Result:
    """Run `lab linearizable` on a history with these lines. A `BadUsage` is in the result's `exception`."""
    file = tmp_path / "history.jsonl"
    file.write_text("\n".join(lines))
    return CliRunner().invoke(lab, ["linearizable", str(file), *options], standalone_mode=False)


def status(result: Result) -> int:
    """Return the exit status. If the command raised an exception, raise it."""
    if result.exception is not None:
        raise result.exception
    value: int = result.return_value
    return value


# --- lab linearizable ------------------------------------------------------------------------------------------------


def test_a_linearizable_history(tmp_path: Path) -> None:
    result = judge(tmp_path, PUT, "", FRESH, "")
    assert status(result) == 0
    assert "linearizable (2 operations, 1 key, 2 clients" in result.output


def test_a_violation_is_explained_with_its_lines(tmp_path: Path) -> None:
    result = judge(tmp_path, PUT, "", STALE)
    assert status(result) == 1
    assert 'stale read: Get("k") by 2 (3 to 4) gave "", expected "a"' in result.output
    assert '  line 1: Put("k", "a")' in result.output
    assert '  line 3: Get("k")' in result.output


def test_json(tmp_path: Path) -> None:
    result = judge(tmp_path, PUT, STALE, options=("--json",))
    assert status(result) == 1
    found = json.loads(result.output)
    assert found["linearizable"] is False
    assert found["anomaly"] == "stale read"
    assert [each["line"] for each in found["witness"]] == [2, 1]
    assert found["witness"][1]["value"] == "a"
    assert found["legal_prefix"] == [1]


def test_the_result_of_a_cas_is_checked(tmp_path: Path) -> None:
    cas = '{"client": "2", "op": "cas", "key": "k", "value": ["a", "b"], "result": %s, "call": 3, "return": 4}'
    assert status(judge(tmp_path, PUT, cas % "true")) == 0
    assert status(judge(tmp_path, PUT, cas % "false")) == 1


def test_clients_may_be_numbers_and_returns_null_or_absent(tmp_path: Path) -> None:
    pending = '{"client": 7, "op": "append", "key": "k", "value": "b", "call": 2.5, "return": null}'
    absent = '{"client": 8, "op": "get", "key": "k", "call": 2.5}'
    seen = FRESH.replace('"result": "a"', '"result": "ab"')
    assert status(judge(tmp_path, PUT, pending, absent, seen)) == 0


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("{", "line 2 cannot be read as JSON"),
        ("\ufeff" + PUT, "line 2 begins with a byte order mark"),
        ('{"x": ' + "[" * 50_000 + "]" * 50_000 + "}", "line 2 is nested too deeply"),
        (PUT + PUT, "line 2 cannot be read as JSON"),
        (PUT.replace(", ", ",\n"), "line 2 cannot be read as JSON"),
        (PUT.replace('"1"', "1.5"), 'line 2: expected "client" to be a string or a whole number, got 1.5'),
        (PUT.replace("2}", "1e400}"), "line 2 cannot be read as JSON: Number out of range"),
        ("[]", "line 2: expected an object"),
        (FRESH.replace('"get"', '"read"'), 'line 2: expected "op" to be get, put, append, delete, cas, txn or swap'),
        (FRESH.replace('"key": "k", ', ""), 'line 2: expected "key" to be a string or a whole number, got nothing'),
        (FRESH.replace('"call": 3', '"call": "3"'), 'line 2: expected "call" to be a number, got "3"'),
        (FRESH.replace('"call": 3, ', ""), 'line 2: expected "call" to be a number, got nothing'),
        (FRESH.replace('"return": 4', '"return": 2'), 'line 2: "return" 2 is before "call" 3'),
        (FRESH.replace('"result": "a", ', ""), 'line 2: a get that returned needs its value in "result"'),
        (PUT.replace('"a"', "5").replace("put", "append"), 'line 2: expected "value" to be a string, got 5'),
        (PUT.replace('"put"', '"cas"'), 'line 2: expected the "value" of a cas to be two values'),
        (
            PUT.replace('"put"', '"cas"').replace('"a"', '["a", "b"]'),
            'line 2: expected the "result" of a cas to be true if it found what it expected, else false; got null',
        ),
    ],
)
def test_an_invalid_line_is_reported_with_the_reason(tmp_path: Path, line: str, reason: str) -> None:
    with pytest.raises(BadUsage, match=re.escape(reason)):
        status(judge(tmp_path, PUT, line))
    with pytest.raises(BadUsage, match="2 lines are bad"):
        status(judge(tmp_path, PUT, line, line))


def test_a_file_without_operations_is_refused(tmp_path: Path) -> None:
    with pytest.raises(BadUsage, match="has no operations"):
        status(judge(tmp_path, ""))


def test_an_undecided_history_is_reported_as_inconclusive(tmp_path: Path) -> None:
    equal = [PUT.replace('"1"', f'"{number}"').replace("put", "append") for number in range(20)]
    seen = STALE.replace('"result": ""', f'"result": "{19 * "a"}"')
    result = judge(tmp_path, *equal, seen, options=("--steps", "10"))
    assert status(result) == 3
    assert "inconclusive" in result.output
    assert "10 steps" in result.output
    assert "Give each write a value of its own" in result.output


def test_line_numbers_are_right_if_two_operations_have_the_same_call_time(tmp_path: Path) -> None:
    """If the clock is coarse, two operations of one client can have the same call time."""
    first = '{"client": "1", "op": "get", "key": "k", "result": "", "call": 2, "return": 2, "line": 99}'
    second = '{"client": "1", "op": "get", "key": "k", "result": "a", "call": 2, "return": 3}'
    picture = tmp_path / "page.html"
    options = ("--json", "--html", str(picture))
    result = judge(tmp_path, PUT.replace("1,", "0,").replace("2}", "1}"), first, second, options=options)
    assert status(result) == 1
    found = json.loads(result.output)
    assert [each["line"] for each in found["witness"]] == [2, 1]
    assert found["witness"][0]["result"] == ""
    assert picture.read_text().count('id="answer"') == 1


def test_an_operation_that_takes_two_lines_is_refused(tmp_path: Path) -> None:
    """The command must notice this even if there are as many lines as operations, because another line has two."""
    with pytest.raises(BadUsage, match="line 1 cannot be read as JSON"):
        status(judge(tmp_path, PUT + STALE, *FRESH.replace('"result"', '\n"result"').splitlines()))


def test_control_characters_of_a_history_are_escaped_in_the_terminal(tmp_path: Path) -> None:
    evil = PUT.replace('"a"', json.dumps("\x1b[2J\n  line 7: x"))
    result = judge(tmp_path, evil, STALE)
    assert status(result) == 1
    assert r'expected "\x1b[2J\n  line 7: x"' in result.output
    assert len(result.output.splitlines()) == 4


def test_the_picture_does_not_replace_the_history(tmp_path: Path) -> None:
    file = tmp_path / "history.jsonl"
    with pytest.raises(BadUsage, match="would overwrite the history itself"):
        status(judge(tmp_path, PUT, options=("--html", str(file))))
    assert file.read_text() == PUT


@pytest.mark.slow
def test_characters_that_the_terminal_cannot_show_are_escaped(tmp_path: Path) -> None:
    file = tmp_path / "history.jsonl"
    file.write_text(PUT.replace('"k"', '"é"') + "\n" + STALE.replace('"k"', '"é"'))
    done = commands.lab("linearizable", file, folder=tmp_path, PYTHONIOENCODING="ascii", status=1)
    assert r'Get("\xe9")' in done.stdout


@pytest.mark.skipif(not Path("/dev/full").exists(), reason="this system has no /dev/full")
@pytest.mark.parametrize("unbuffered", ["", "1"])
@pytest.mark.slow
def test_a_full_disk_is_reported_in_one_line(tmp_path: Path, unbuffered: str) -> None:
    environment = {**os.environ, "PYTHONUNBUFFERED": unbuffered}
    (tmp_path / "history.jsonl").write_text(PUT)
    with Path("/dev/full").open("w") as full:
        words = [sys.executable, "-m", "labs", "linearizable", str(tmp_path / "history.jsonl")]
        done = subprocess.run(words, stdout=full, stderr=subprocess.PIPE, text=True, check=False, env=environment)
    assert done.returncode == 2
    assert done.stderr == "lab: cannot write: No space left on device\n"


def test_the_verdict_alone(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr("labs.linearizability.check_history.explain")
    result = judge(tmp_path, PUT, STALE, options=("--verdict-only",))
    assert (status(result), len(result.output.splitlines())) == (1, 1)
    found = json.loads(judge(tmp_path, PUT, STALE, options=("--verdict-only", "--json")).output)
    assert (found["linearizable"], found["witness"]) == (False, [])


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux enforces this limit")
@pytest.mark.slow
def test_lack_of_memory_is_no_verdict_and_the_next_file_gets_one(tmp_path: Path) -> None:
    (tmp_path / "large").write_text(f"{PUT}\n" * 500_000)
    (tmp_path / "small").write_text(PUT)
    words = ["sh", "-c", 'ulimit -v 150000; "$@"', "sh", sys.executable, "-m", "labs", "linearizable", "large", "small"]
    done = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 2
    assert done.stderr.startswith("large: out of memory.")
    assert done.stdout.startswith("small: linearizable")


@pytest.mark.slow
def test_neither_a_crash_nor_a_closed_pipe_has_the_status_of_a_wrong_history(tmp_path: Path) -> None:
    (tmp_path / "history").write_text(PUT)
    crashing = "import labs.linearizability.check_history as it, labs.__main__; it.decide = None; labs.__main__.main()"
    reader, writer = os.pipe()
    os.close(reader)
    for start, expected in ((["-c", crashing], (2, True)), (["-m", "labs"], (141, False))):
        words = [sys.executable, *start, "linearizable", "history"]
        done = subprocess.run(words, cwd=tmp_path, stdout=writer, stderr=subprocess.PIPE, text=True, check=False)
        assert (done.returncode, "Traceback" in done.stderr) == expected
    os.close(writer)


def test_without_a_limit_of_steps_the_history_is_decided(tmp_path: Path) -> None:
    equal = [PUT.replace('"1"', f'"{number}"').replace("put", "append") for number in range(20)]
    seen = STALE.replace('"result": ""', f'"result": "{19 * "a"}"')
    result = judge(tmp_path, *equal, seen)
    assert status(result) == 1
    assert "not linearizable" in result.output


def test_a_long_search_is_announced(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    said = threading.Event()

    def decide(*_: object) -> None:
        assert said.wait(60.0), "there was no message about the long search"

    monkeypatch.setattr(check_commands, "SLOW_NOTICE_SECONDS", 0.0)
    monkeypatch.setattr(check_commands, "say", lambda _: said.set())
    monkeypatch.setattr("labs.linearizability.check_history.decide", decide)
    assert status(judge(tmp_path, PUT)) == 0


class Page(HTMLParser):
    """The tags of an HTML page, and the text outside of them."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.tags: list[str] = []
        self.text = ""
        self.feed(text)

    def handle_starttag(self, tag: str, attrs: object) -> None:
        self.tags.append(tag)

    def handle_data(self, data: str) -> None:
        self.text += data


def test_the_picture_shows_the_witness_and_escapes_the_values_of_the_history(tmp_path: Path) -> None:
    evil = "<script>alert(1)</script>"
    lines = [line.replace('"k"', json.dumps(evil)).replace('"2"', json.dumps(evil)) for line in (PUT, STALE)]
    file = tmp_path / "page.html"
    assert status(judge(tmp_path, *lines, options=("--html", str(file)))) == 1
    text = file.read_text()
    page = Page(text)
    assert page.tags.count("script") == 1  # our own
    assert "alert(1)" in page.text
    assert "stale read" in page.text
    assert text.count('class="read marked"') == 2  # one in the picture, one in the legend
    assert 'class="write marked"' in text
    assert "://" not in text  # self-contained


def test_the_picture_of_a_long_history_shows_only_a_part_of_it(tmp_path: Path) -> None:
    template = '{"client": "%d", "op": "put", "key": "k", "value": "v%d", "call": %d, "return": %d}'
    lines = [template % (number % 50, number, number, number + 20) for number in range(20_000)]
    stale = STALE.replace('"call": 3, "return": 4', '"call": 15000.5, "return": 15001.5')
    file = tmp_path / "page.html"
    assert status(judge(tmp_path, *lines, stale, options=("--html", str(file)))) == 1
    assert 20_000 < file.stat().st_size < 300_000
    assert 'id="answer"' in file.read_text()


@pytest.mark.parametrize("lines", [(PUT, FRESH), (PUT.replace('"return": 2', '"return": null'),)])
def test_a_good_history_has_a_picture_too(tmp_path: Path, lines: tuple[str, ...]) -> None:
    file = tmp_path / "page.html"
    assert status(judge(tmp_path, *lines, options=("--html", str(file)))) == 0
    assert "linearizable" in Page(file.read_text()).text


# --- lab recheck -----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("command", ["linearizable", "recheck"])
def test_the_saved_histories_of_a_run_are_judged(tmp_path: Path, command: str) -> None:
    run = tmp_path / "run"
    for name, lines in {"kvpaxos/test_a.process": [PUT, FRESH], "kvpaxos/test_b.sim/7": [PUT, STALE]}.items():
        (run / name).mkdir(parents=True)
        (run / name / "history.jsonl").write_text("\n".join(lines))
    (run / "paxos").mkdir()
    (run / "paxos" / "history.jsonl").touch()  # the tests of this suite have no clerks
    result = CliRunner().invoke(lab, [command, str(run)], standalone_mode=False)
    assert status(result) == 1
    assert "kvpaxos/test_b.sim/7\n  stale read" in result.output
    assert "1 of 2 histories linearizable" in result.output
    shutil.rmtree(run / "kvpaxos" / "test_b.sim")
    result = CliRunner().invoke(lab, [command, str(run), "--json"], standalone_mode=False)
    assert status(result) == 0
    assert [each["linearizable"] for each in json.loads(result.output)["histories"]] == [True]


@pytest.mark.slow
def test_a_run_keeps_the_histories_of_its_tests_in_both_worlds(tmp_path: Path) -> None:
    words = [
        "test",
        "pbservice",
        "-k",
        "test_calls_to_view_server",
        "--world",
        "both",
        "--seeds",
        "3",
        "--out",
        str(tmp_path / "run"),
    ]
    commands.lab(*words, folder=tmp_path, status=0)
    result = CliRunner().invoke(lab, ["recheck", str(tmp_path / "run"), "--json"], standalone_mode=False)
    assert status(result) == 0
    histories = [each["history"] for each in json.loads(result.output)["histories"]]
    assert sum(".process" in each for each in histories) == 1
    assert sum(".sim/" in each for each in histories) == 1


def test_recheck_goes_on_after_a_history_that_cannot_be_read(tmp_path: Path) -> None:
    for name, text in {"kvpaxos/test_a": PUT[:20], "kvpaxos/test_b": f"{PUT}\n{STALE}", "kvpaxos/test_c": "\n"}.items():
        (tmp_path / name).mkdir(parents=True)
        (tmp_path / name / "history.jsonl").write_text(text)
    result = CliRunner().invoke(lab, ["recheck", str(tmp_path)], standalone_mode=False)
    with pytest.raises(BadUsage, match=r"test_a/history.jsonl, line 1 cannot be read as JSON.* \(and 1 history more\)"):
        status(result)
    assert "kvpaxos/test_b\n  stale read" in result.output
    assert "0 of 1 history linearizable" in result.output
    result = CliRunner().invoke(lab, ["recheck", str(tmp_path), "--json"], standalone_mode=False)
    found = json.loads(result.output)
    assert list(found["unreadable"]) == ["kvpaxos/test_a", "kvpaxos/test_c"]


@pytest.mark.parametrize(
    ("words", "complaint"),
    [
        ([".", "--verdict-only"], "are for files"),
        ([".", "."], "Name either files, or one run"),
        (["nowhere"], "there is no file or run nowhere"),
    ],
)
def test_a_run_is_not_taken_for_a_file(words: list[str], complaint: str) -> None:
    with pytest.raises(BadUsage, match=complaint):
        status(CliRunner().invoke(lab, ["linearizable", *words], standalone_mode=False))


def test_recheck_needs_a_run_with_histories(tmp_path: Path) -> None:
    for run, reason in {"nowhere": "there is no run nowhere", str(tmp_path): "there is no history.jsonl"}.items():
        with pytest.raises(BadUsage, match=reason):
            status(CliRunner().invoke(lab, ["recheck", run], standalone_mode=False))
