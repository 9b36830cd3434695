"""A look inside a simulated server in Go: its variables, and the lines that it has run.

The tests run with the installed Go. If LAB_OTHER_GO names the folder `bin` of another one, they also run with that.
"""

import re
import shutil
from pathlib import Path

import pytest
from msgspec.structs import replace

from common import platforms
from common.protocol import Get, Ping
from labs.building.go_simulation_build import build_for_simulation
from labs.cluster.outcome import Outcome
from labs.course import given_files, read_course
from labs.course.submission import commands
from labs.debugger import schedule_files
from labs.debugger.schedule_files import VERSION, Schedule
from labs.go.simulated_program import GoProgram
from labs.simulation import go_child
from labs.traces import variables
from labs.traces.variables import Unreadable, Value, changes
from tests import simulating

pytestmark = [pytest.mark.slow, pytest.mark.needs("go")]
needs_linux = pytest.mark.skipif(not platforms.LINUX, reason="only Linux can read the variables")

INSIDE = Path(__file__).parent / "inside"
PACKAGE = "lab1_pbservice"


@pytest.fixture(scope="module")
def program(go_version, simulation_builds):
    return build_for_simulation(commands(read_course(""), INSIDE)[PACKAGE], simulation_builds)


@pytest.fixture(scope="module")
def program_with_lines(program):
    return replace(program, shares_lines=True)


def run(scenario, program):
    outcome = simulating.run(scenario, PACKAGE, go=program)
    assert outcome.status == "passed", outcome.message
    return outcome


def states(program, *pings):
    """Return the variables of a server at its start, and after each Ping. The first Ping comes after two seconds."""
    found = []

    async def scenario(cluster):
        await cluster.start("viewserver", "vs")
        found.append(cluster.variables("vs"))
        await cluster.sleep(2)
        for ping in pings:
            await cluster.call("vs", ping)
            found.append(cluster.variables("vs"))

    run(scenario, program)
    return found


def text_of(value):
    if value is None or value.kind == "scalar":
        return value and value.text
    return f"{value.text}{{{', '.join(f'{key}: {text_of(part)}' for key, part in value.parts.items())}}}"


def count(value):
    return 1 + sum(map(count, value.parts.values()))


# --- variables -------------------------------------------------------------------------------------------------------


@needs_linux
def test_the_variables_are_the_fields_of_the_server_as_go_writes_them(program):
    (state,) = states(program)
    texts = {name: text_of(part) for name, part in state.parts.items()}
    assert re.fullmatch(r"map\[\*Op\]int\{\(\*Op\)\(0x\w+\): \d, \(\*Op\)\(0x\w+\): \d\}", texts.pop("byOp"))
    assert (state.text, state.kind, state.parts["seen"].kind) == ("ViewServer", "record", "set")
    assert texts == {
        "mu": "unlocked",
        "rw": "unlocked",
        "peer": "*Peer{ballot: 7}",
        "id": "4611686018427387905",
        "view": 'View{Viewnum: 0, Primary: "", Backup: ""}',
        "log": r'map[int]any{-1: nil, 2: 5, 3: int64(5), 4: (*Op)(nil), 5: []uint8("\xff\n"), '
        '6: *errorString{s: "lost"}, 7: <*Server>, 9: *Op{key: "a"}, 10: Op{key: "a"}, 100: Err("OK")}',
        "seen": 'map[string]struct {}{"a": "a", "b": "b"}',
        "missing": "nil",
        "byView": 'map[View]bool{View{9, "b", ""}: false, View{10, "a", ""}: true}',
        "queue": "<chan int, len 0, cap 5>",
        "lastPing": "Time{}",
        "never": "Time{}",
        "timeout": "1.5s",
        "shared": 'Map{"key": 1}',
        "count": "0",
        "isDead": "false",
        "latest": 'Op{key: "b"}',
        "waiting": '*List{0: "first"}',
        "self": "<the ViewServer above>",
        "ring": "*link{left: <the link above>, right: nil}",
        "text": '""',
        "numbers": "[]int{}",
        "tables": "[]map[int]int{}",
    }


@needs_linux
def test_only_the_variables_that_a_step_has_set_differ(program):
    found = {each.path: text_of(each.new) for each in changes(*states(program, Ping("change", 0)))}
    assert re.fullmatch(r"Time\(2\.0\d\d\d s\)", found.pop("lastPing"))
    assert found == {
        "mu": "locked",
        "rw": "locked for reading",
        "view.Primary": '"p"',
        "log[2]": None,
        "queue": "<chan int, len 1, cap 5>",
        "count": "3",
        "isDead": "true",
        "numbers[0]": "4",
    }


@needs_linux
def test_a_long_string_is_cut_between_characters_and_shows_a_change_in_its_middle(program):
    _, one, other = (state.parts["text"].text for state in states(program, Ping("text", 65), Ping("text", 66)))
    assert one != other
    assert re.fullmatch(r'"€+…€+" \(3001 bytes, checksum \w{8}\)', one)
    assert len(one) < variables.MAX_STRING_LENGTH


@needs_linux
def test_a_large_state_keeps_its_last_entries_and_all_sizes(program, monkeypatch):
    # With these settings, the watchdog would take the wait for the copy for a hang.
    async def scenario(cluster):
        await cluster.start("viewserver", "vs")
        await cluster.call("vs", Ping("grow", 10_000))
        with monkeypatch.context() as patch:
            patch.setattr(go_child, "WATCHDOG_INTERVAL", 0.001)
            patch.setattr(go_child, "MAX_POLLS_ASLEEP", 0)
            cluster._processes["vs"]._child.note_idle()
            found.append(cluster.variables("vs"))

    found = []
    run(scenario, program)
    numbers, tables = found[0].parts["numbers"], found[0].parts["tables"]
    last = [str(number) for number in range(10_000 - variables.MAX_ENTRIES, 10_000)]
    assert list(numbers.parts) == list(tables.parts["0"].parts) == last
    assert {each.size for each in (numbers, *tables.parts.values())} == {10_000}
    assert variables.MAX_VALUES <= count(found[0]) < variables.MAX_VALUES + 2 * variables.MAX_ENTRIES


@needs_linux
def test_a_graph_with_countless_paths_is_cut(program):
    _, state = states(program, Ping("tangle", 0))
    assert count(state) < 2 * variables.MAX_VALUES
    assert state.parts["text"] == Value('""')


@needs_linux
def test_a_clerk_has_variables_and_independent_objects_are_fields(program):
    async def scenario(cluster):
        await cluster.start("clerk", "ck", viewserver="vs")
        await cluster.start("pbserver", "pb", viewserver="vs")
        await cluster.call("ck", Get("a"))
        assert text_of(cluster.variables("ck")) == "Clerk{gets: 1}"
        assert text_of(cluster.variables("pb")) == "{Front: *Front{requests: 1}, Store: *Store{keys: 2}}"

    run(scenario, program)


@needs_linux
def test_a_server_without_readable_variables_says_why(program, monkeypatch):
    async def scenario(cluster):
        def reason(name):
            with pytest.raises(Unreadable) as error:
                cluster.variables(name)
            return str(error.value)

        assert reason("vs") == "it has not started yet"
        await cluster.start("pbserver", "unfinished", viewserver="vs")
        assert reason("unfinished") == "it has not registered its server yet"
        await cluster.kill("unfinished")
        assert reason("unfinished") == "it is not running"
        with monkeypatch.context() as patch:
            patch.setattr(platforms, "LINUX", False)
            assert "needs Linux" in reason("unfinished")

    run(scenario, program)


@needs_linux
def test_a_build_for_runs_of_earlier_releases_has_no_reader(program, simulation_builds):
    async def scenario(cluster):
        await cluster.start("viewserver", "vs")
        with pytest.raises(Unreadable, match="an earlier release saved this run"):
            cluster.variables("vs")

    earlier = build_for_simulation(commands(read_course(""), INSIDE)[PACKAGE], simulation_builds, is_inspectable=False)
    run(scenario, earlier)
    for name in (b"internal/variables.Encode", b"kit/lines.", b"internal/node.Watch", b"lockstep.answerWithVariables"):
        assert [name in Path(each.folder, "lab-server").read_bytes() for each in (program, earlier)] == [True, False]


@pytest.mark.parametrize(
    ("is_recent", "digest", "is_inspectable"),
    [(False, "without", False), (False, "with", True), (False, "of other code", True), (True, "without", True)],
)
def test_a_saved_run_loses_the_reader_only_if_it_needs_that_to_repeat(monkeypatch, is_recent, digest, is_inspectable):
    def build(*_, is_inspectable=True):
        return GoProgram("", "go1", is_inspectable=is_inspectable)

    def run(_worker, job, _choices):
        return Outcome(1, "passed").with_sim(digest="with" if job.go.is_inspectable else "without")

    monkeypatch.setattr(schedule_files, "simulated_program", build)
    monkeypatch.setattr(schedule_files, "run", run)
    saved = Schedule(VERSION, "paxos", "test_max", 1, 1.0, "", digest, [], go="go1", go_is_inspectable=is_recent)
    assert saved.job(read_course(""), None).go.is_inspectable == is_inspectable


# --- lines -----------------------------------------------------------------------------------------------------------


def comments_of(lines):
    """Return the comments of those lines that are in lines.go."""
    file = INSIDE / "src/viewservice/lines.go"
    source = file.read_text().split("\n")
    return ", ".join(source[number - 1].partition(" // ")[2] for path, number in lines if path == str(file))


@pytest.mark.parametrize(
    ("ping", "expected"),
    [
        (Ping("branch", 0), "branch, if, then, switch, case 0, fallthrough, case 1, select, nothing"),
        (Ping("branch", 1), "branch, if, else if, second, switch, case 1, select, nothing"),
        (Ping("branch", 2), "branch, if, else if, else, third, switch, default, return"),
        (Ping("jump", 3), "jump, for, range, continue, goto, last, sign, negative, positive, one"),
    ],
)
def test_each_line_that_has_run_is_reported_once_and_in_order(program_with_lines, ping, expected):
    async def scenario(cluster):
        await cluster.start("viewserver", "vs")
        process = cluster.network.processes["vs"]
        assert {path for path, _ in process.lines_run()} == {str(INSIDE / "src/viewservice/server.go")}
        for _ in range(2):
            await cluster.call("vs", ping)
            assert comments_of(process.lines_run()) == expected
            assert process.lines_run() == []

    run(scenario, program_with_lines)


@pytest.mark.parametrize(("action", "expected"), [("panic", "crash, nil map"), ("loop", "loop, forever, turn")])
def test_the_lines_of_a_panic_or_an_endless_loop_outlast_the_process(program_with_lines, action, expected):
    processes = []

    async def scenario(cluster):
        await cluster.start("viewserver", "vs")
        processes.append(cluster.network.processes["vs"])
        await cluster.call("vs", Ping(action, 0), timeout=None)

    assert simulating.run(scenario, PACKAGE, go=program_with_lines, limit=1.1).status == "failed"
    assert comments_of(processes[-1].lines_run()) == expected
    assert processes[-1].lines_run() == []


def test_a_run_is_the_same_whether_or_not_its_lines_are_shared(program, program_with_lines):
    lines = []

    async def scenario(cluster):
        await cluster.start("viewserver", "vs")
        await cluster.call("vs", Ping("jump", 3))
        lines.append(cluster.network.processes["vs"].lines_run())

    assert run(scenario, program).sim.digest == run(scenario, program_with_lines).sim.digest
    assert [bool(each) for each in lines] == [False, True]


def test_files_that_the_course_has_given_have_no_lines(go_version, simulation_builds, tmp_path):
    mine = shutil.copytree(INSIDE / "src/viewservice", tmp_path / "src/viewservice")
    (mine / "server.go").write_text("package viewservice // the tests use the given file instead\n")
    given = {PACKAGE: given_files.GivenFiles(INSIDE, ("lines.go",))}
    folder = given_files.combined(given, tmp_path, [PACKAGE])
    command = commands(read_course(""), folder)[PACKAGE]._replace(origin=tmp_path)
    program = build_for_simulation(command, simulation_builds)
    assert [file.path for file in program.numbered_files] == [str(mine / "lines.go")]
