"""Servers in Go in the simulation: a seed repeats, odd code works, and wrong code is explained.

The tests run with the installed Go. If LAB_OTHER_GO names the folder `bin` of another one, they also run with that.
"""

import re
import shutil
from pathlib import Path

import psutil
import pytest

from common import platforms
from common.protocol import GetView, Ping
from labs import doctor
from labs.building import BuildFailed, NotBuilt, go_simulation_build, run_build
from labs.building.go_simulation_build import build_for_simulation, toolchain
from labs.cluster.choices import LOCK_PREFIX
from labs.course import read_course
from labs.course.submission import commands
from labs.go import stdlib_overlay
from labs.simulation import go_child
from tests import simulating
from tests.go.restless import races

pytestmark = [pytest.mark.slow, pytest.mark.needs("go")]

RESTLESS = Path(__file__).parent / "restless"
PACKAGE = "lab1_pbservice"
SOURCES = (
    *("math/rand", "crypto/rand", "maphash", "clock", "pid", "before main"),
    *("strings", "numbers", "pointers", "select", "goroutines"),
)


@pytest.fixture(scope="module", autouse=True)
def version(go_version):
    return go_version


@pytest.fixture(scope="module")
def build(version, simulation_builds, tmp_path_factory):
    def build(edit=lambda folder: None):
        folder = shutil.copytree(RESTLESS, tmp_path_factory.mktemp("go") / "mine")
        (folder / "go.mod").write_text(f"module mine\ngo 1.{version}\n")  # from 1.24 on, rand.Seed does nothing
        edit(folder)
        return build_for_simulation(commands(read_course(""), folder)[PACKAGE], simulation_builds)

    return build


@pytest.fixture(scope="module")
def program(build):
    return build()


@pytest.fixture
def run(program):
    def run(scenario, seed=1, **fields):
        outcome = simulating.run(scenario, PACKAGE, seed, **{"go": program} | fields)
        assert not [each for each in psutil.Process().children() if each.name() == "lab-server"]
        return outcome

    return run


def doing(trick):
    async def scenario(cluster):
        await cluster.start("viewserver", "vs")
        await cluster.call("vs", Ping(trick, 0), timeout=2.0)

    return scenario


def line_of(trick, file="tricks.go"):
    """Return the place of the line that ends with this comment."""
    lines = (RESTLESS / "src/viewservice" / file).read_text().split("\n")
    (number,) = (number for number, line in enumerate(lines, 1) if line.endswith(f" // {trick}"))
    return f"src/viewservice/{file}:{number} in "


# --- a seed repeats --------------------------------------------------------------------------------------------------


def test_each_source_of_randomness_depends_on_the_seed_the_server_and_its_life(run, version):
    sources = [*SOURCES, *(["math/rand/v2"] if version >= 22 else [])]

    def values(seed):
        found = []

        async def scenario(cluster):
            await cluster.start("viewserver", "a")
            await cluster.start("viewserver", "b")
            for name in "aba":
                found.append([(await cluster.call(name, Ping(source, 0))).primary for source in sources])
                await cluster.kill(name)
                await cluster.restart(name)

        assert run(scenario, seed).status == "passed"
        return found

    first = values(1)
    assert values(1) == first
    for source, *seen in zip(sources, *first, *values(2), strict=True):
        assert len(set(seen)) == 6, source


async def restless(cluster):
    await cluster.start("viewserver", "work")
    for turn in range(8):
        await cluster.sleep(0.2)
        await cluster.call("work", GetView())
        if turn == 2:
            await cluster.kill("work")
            await cluster.restart("work")
        elif turn == 4:
            cluster.pause("work")
            await cluster.sleep(0.5)
            cluster.resume("work")
        elif turn == 6:
            assert cluster.memory("work") > 200_000


def test_a_seed_repeats_with_contention_and_garbage_whether_or_not_it_is_recorded(run, tmp_path):
    first = run(restless, record_choices=True)
    assert first.status == "passed", first.message
    others = [run(restless), run(restless, folder=tmp_path), run(restless, schedule=first.sim.choices)]
    assert {each.sim.digest for each in others} == {first.sim.digest}
    assert run(restless, 2).sim.digest != first.sim.digest


def test_a_seed_repeats_if_the_program_is_loaded_at_a_random_address_as_on_macos(run, build, monkeypatch):
    monkeypatch.setattr(platforms, "LINUX", False)
    monkeypatch.setattr(go_simulation_build, "_BUILD_COMMAND", (*go_simulation_build._BUILD_COMMAND, "-buildmode=pie"))
    program = build()
    outcomes = [run(restless, go=program) for _ in range(4)]
    assert {(each.status, each.sim.digest) for each in outcomes} == {("passed", outcomes[0].sim.digest)}


def test_a_look_at_the_goroutines_and_the_variables_changes_nothing(run):
    def digest(looks):
        async def scenario(cluster):
            await cluster.start("viewserver", "work")
            for _ in range(30):
                await cluster.sleep(0.03)
                assert not looks or len(cluster.snapshot_now("work").tasks) >= 6
                if looks and platforms.LINUX:
                    assert "sum" in cluster.variables("work").parts
                await cluster.call("work", GetView())
            assert not (await cluster.snapshot("work")).tasks, "graded tests would take it for Python"

        outcome = run(scenario)
        assert outcome.status == "passed", outcome.message
        return outcome.sim.digest

    assert digest(looks=True) == digest(looks=False)


def test_a_race_around_an_unlock_is_found_and_is_a_recorded_choice(run, build):
    def add_a_line(folder):
        file = folder / "src/viewservice/tricks.go"
        file.write_text(file.read_text().replace("\tswitch name {", '\tlog.Print("doing ", name)\n\tswitch name {'))

    outcomes = (run(races.test_counter, seed, record_choices=True) for seed in range(1, 21))
    failed = next(each for each in outcomes if each.status == "failed")
    assert all(choice.of.startswith(f"{LOCK_PREFIX}vs in viewservice.ViewServer.") for choice in failed.sim.choices)
    assert line_of("count").removesuffix(" in ") in {choice.place for choice in failed.sim.choices}
    assert run(races.test_counter, failed.seed, schedule=[]).status == "passed"
    edited = build(add_a_line)
    for schedule in (None, failed.sim.choices):
        assert run(races.test_counter, failed.seed, go=edited, schedule=schedule).sim.digest == failed.sim.digest


def test_a_late_lock_in_a_helper_names_its_caller(run):
    async def scenario(cluster):
        await cluster.start("viewserver", "vs")
        for _ in range(100):
            await cluster.call("vs", Ping("count with a helper", 0))

    (place,) = {choice.place for choice in run(scenario, record_choices=True).sim.choices}
    assert place.endswith(f", called from {line_of('count with a helper').removesuffix(' in ')}")


def test_after_a_pause_a_request_races_with_the_timers_that_are_due(run):
    def is_request_first(seed):
        views = []

        async def scenario(cluster):
            await cluster.start("viewserver", "count-later")
            cluster.pause("count-later")
            await cluster.sleep(0.5)
            asked = cluster.spawn(cluster.call("count-later", GetView()))
            await cluster.sleep(0.5)
            cluster.resume("count-later")
            views.append(await asked)

        assert run(scenario, seed).status == "passed"
        return views[0].viewnum == 0

    assert {is_request_first(seed) for seed in range(1, 21)} == {True, False}


# --- odd code --------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "trick", ["spin", "poll and print", "oversleep", "poll the clock", "goto", "short sleeps", "dial again", "threads"]
)
def test_code_that_works_in_real_processes_works_here(run, trick):
    outcome = run(doing(trick))
    assert outcome.status == "passed", outcome.message
    assert outcome.sim.virtual_seconds < 0.25


@pytest.mark.parametrize("trick", ["many in turn", "many at once"])
def test_a_loop_that_ends_may_start_many_goroutines(run, trick):
    outcome = run(doing(trick))
    assert outcome.status == "passed", outcome.message


@pytest.mark.parametrize(("is_killed", "status"), [(False, "passed"), (True, "failed")])
def test_a_server_can_dial_the_running_ones_while_it_starts(run, is_killed, status):
    async def scenario(cluster):
        await cluster.start("viewserver", "vs")
        if is_killed:
            await cluster.kill("vs")
        await cluster.start("viewserver", "dial-vs")

    assert run(scenario).status == status


def test_all_output_is_in_the_log(run):
    outcome = run(doing("print"), note_output=True)
    assert [text for _, _, text in outcome.output] == ["one map[1:2 3:4]", "two", "three"]


# --- wrong code ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("trick", "status", "said"),
    [
        ("panic", "failed", "panic: runtime error: invalid memory address or nil pointer dereference\n  at "),
        ("unlock", "failed", "fatal error: sync: unlock of unlocked mutex\n  at "),
        ("recurse", "failed", "fatal error: stack overflow\n  at "),
        ("exit", "failed", "\nit called os.Exit(3)\n  at "),
        ("fatal", "failed", "\nno view\nit called log.Fatal\n  at "),
        ("deadlock", "failed", "waits for a mutex\n    at "),
        ("file", "error", "used the file notes.txt\n  at "),
        ("folder", "error", "used the file notes.txt\n  at "),
        ("go", "failed", "panic: sync: negative WaitGroup counter\n  at "),
        ("socket", "error", "opened a real socket\n  at "),
        ("block", "error", "is blocked in a system call\n  at "),
    ],
)
@pytest.mark.parametrize("when", ["in a handler", "at the start"])
def test_wrong_code_is_explained_with_its_line(run, program, trick, status, said, when):
    async def at_the_start(cluster):
        await cluster.start("viewserver", trick)

    outcome = run(doing(trick) if when == "in a handler" else at_the_start, limit=3.0)
    assert outcome.status == status
    text = f"{outcome.message}\n{outcome.stuck.partition(chr(10) * 2)[0]}"
    assert said + line_of(trick) in text
    assert not re.search(r"kit/|0x[0-9a-f]|labs/simulation", text)
    assert not Path(program.folder, "notes.txt").exists()


@pytest.mark.needs("ps")
def test_a_blocked_server_is_found_on_macos(run, monkeypatch):
    monkeypatch.setattr(platforms, "LINUX", False)
    monkeypatch.setattr(psutil.Process, "status", lambda _: psutil.STATUS_RUNNING)
    monkeypatch.setattr(go_child, "WATCHDOG_INTERVAL", 0.05)
    assert "is blocked in a system call\n  at " + line_of("block") in run(doing("block")).message


def test_a_goroutine_that_waits_for_a_mutex_shows_the_line_that_took_it(run):
    hangs = re.findall(r'^\t"(.+)": func', (RESTLESS / "src/viewservice/locks.go").read_text(), re.MULTILINE)
    assert len(hangs) > 10
    for hang in hangs:
        outcome = run(doing(hang))
        taken_at = set(re.findall(r"the lock was taken at (\S+ in )\S+: \S", outcome.stuck))
        assert taken_at == {line_of(hang, "locks.go").removeprefix("src/")}, outcome.stuck
        assert "has not answered Ping: it waits for a mutex" in outcome.stuck, hang


@pytest.mark.parametrize(
    "trick", ["compute", "endless", "print forever", "nested", "beside others", "flood", "flood of loops"]
)
def test_the_watchdog_stops_a_server_that_never_rests(run, monkeypatch, trick):
    async def scenario(cluster):
        await cluster.start("viewserver", "vs")
        await cluster.call("vs", Ping(trick, 0), timeout=None)

    if "flood" not in trick:  # the kit itself stops that
        monkeypatch.setattr(go_child, "MAX_BUSY_CPU_SECONDS", 0.3)
    outcome = run(scenario, limit=1e6)
    assert outcome.sim.runaway
    assert re.search(r"vs .* while it handles Ping\n  at src/viewservice/tricks.go:", outcome.message)
    assert outcome.finding.origin in line_of(trick) or trick == "compute"  # a recursion is stopped at any of its lines
    assert (outcome.finding.symptom, outcome.finding.subject.servers) == ("hang", ("vs",))
    assert outcome.finding.frames
    assert outcome.sim.virtual_seconds < 0.01, "the run ends where the loop begins"


def test_a_loop_has_the_same_report_whether_the_watchdog_or_the_time_limit_comes_first(run, monkeypatch):
    async def scenario(cluster):
        await cluster.start("viewserver", "endless")

    by_limit = run(scenario, limit=1.5)
    monkeypatch.setattr(go_child, "MAX_BUSY_CPU_SECONDS", 0.1)
    by_watchdog = run(scenario, limit=1e6)
    assert f"is in a busy loop\n  at {line_of('endless')}" in by_limit.message
    assert (by_limit.message, by_limit.sim.digest) == (by_watchdog.message, by_watchdog.sim.digest)


def test_the_watchdog_does_not_count_the_time_without_a_cpu(run, monkeypatch):
    async def scenario(cluster):
        await cluster.start("viewserver", "vs")
        pid = cluster._processes["vs"]._child._process.pid
        with go_child.determinism_guard.suspended():
            psutil.Process(pid).suspend()
            later = psutil.Popen(["sh", "-c", f"sleep 1; kill -CONT {pid}"])
        assert cluster.memory("vs") > 0
        with go_child.determinism_guard.suspended():
            later.wait()

    monkeypatch.setattr(go_child, "MAX_BUSY_CPU_SECONDS", 0.3)
    monkeypatch.setattr(go_child, "WATCHDOG_INTERVAL", 0.02)
    outcome = run(scenario)
    assert outcome.status == "passed", outcome.message


# --- the build -------------------------------------------------------------------------------------------------------


def test_a_compiler_error_keeps_its_line_and_column(build):
    def add_errors(folder):
        text = "package viewservice\n\nfunc more(vs *ViewServer) {\n\tfor { vs.mu.Lock(); missing() }\n}\n"
        (folder / "src/viewservice/more.go").write_text(text, encoding="utf-8-sig", newline="\r\n")

    with pytest.raises(BuildFailed, match=r"mine/src/viewservice/more.go:4:22: undefined: missing"):
        build(add_errors)


@pytest.mark.parametrize("imports", ['import "os"', 'import "os" 1', 'import "missing/one"'])
def test_an_error_among_the_imports_names_the_students_file(build, imports):
    with pytest.raises(BuildFailed, match=r"/mine/src/viewservice/more.go:3:") as failed:
        build(lambda folder: (folder / "src/viewservice/more.go").write_text(f"package viewservice\n\n{imports}\n"))
    assert "_changed" not in str(failed.value)


def test_an_edit_may_change_an_import_and_keep_the_size(build):
    for name in ("fmt", "log"):
        text = f'package viewservice\n\nimport "{name}"\n\nvar _ = {name}.Println\n'

        def add_package(folder, text=text):
            (folder / "src/other").mkdir()
            (folder / "src/other/other.go").write_text(text)
            (folder / "src/viewservice/more.go").write_text('package viewservice\n\nimport _ "other"\n')

        assert Path(build(add_package).folder, "lab-server").is_file()


def test_hooks_fit_into_every_kind_of_statement(build, run):
    text = """package viewservice

type box[T any] struct{ ViewServer }

var _ = func() int { for range []int{1} { }; return 0 }()

func (b *box[T]) odd(c chan int) int {
    for _, n := range map[int][]int{1: {2}} { _ = n }
    for i := (View{}); func() bool { for { return false } }(); i = (View{}) { _ = i }
    if b.mu.Lock(); true { defer b.mu.Unlock() }
    switch { case true: b.mu.Lock(); fallthrough; default: go b.mu.Lock() }
    select { case <-c: b.mu.Lock() }
    if len(c) > 0 {}else if false {one:two:for { break two; goto one }}else if true {goto none;none:}
    kind: switch any(c).(type) { case int:break kind;default:}
outer:
    for { for {b.mu.Lock()
        if len(c) > 0 { continue outer }
        goto end } }
end: b.mu.Lock()
last: goto last
}
"""
    program = build(lambda folder: (folder / "src/viewservice/odd.go").write_text(text))
    assert run(doing("spin"), go=program).status == "passed"


@pytest.mark.parametrize(
    ("edit", "why"),
    [
        (stdlib_overlay.StdlibPatch("runtime/proc.go", "no such line", ""), "its runtime/proc.go has changed"),
        (stdlib_overlay.StdlibPatch("runtime/gone.go", "", ""), "its runtime/gone.go cannot be read"),
        (stdlib_overlay.StdlibPatch("go/ast/walk.go", r"\Z", "var _ = gone"), "does not compile with our changes"),
        (
            stdlib_overlay.StdlibPatch("go/ast/walk.go", r"\Z", "func init() { panic(1) }"),
            "a small test program does not run",
        ),
        (
            stdlib_overlay.StdlibPatch("hash/fnv/fnv.go", r"Sum64\(\) uint64 +\{", r"\g<0> return 7;"),
            "the seed does not decide",
        ),
    ],
)
def test_a_go_that_does_not_fit_is_refused(monkeypatch, simulation_builds, edit, why):
    monkeypatch.setattr(stdlib_overlay, "PATCHES", (*stdlib_overlay.PATCHES, edit))
    with pytest.raises(NotBuilt, match=rf"the simulation does not work with go1\..*{why}.*Use --world process"):
        toolchain(simulation_builds)


def test_the_doctor_tries_the_simulation_and_shows_progress(monkeypatch, version):
    monkeypatch.setattr(run_build, "PROGRESS_INTERVAL", 0.05)
    lines = []
    (finding,) = doctor._go_simulation(lines.append)
    assert finding.ok
    assert finding.found.startswith(f"works with go1.{version}")
    assert lines[0].startswith(f"Preparing go1.{version}")
    assert re.fullmatch(r"  \d+ packages? so far", lines[1])
    monkeypatch.setattr(stdlib_overlay, "PATCHES", [stdlib_overlay.StdlibPatch("runtime/proc.go", "no such line", "")])
    (finding,) = doctor._go_simulation(str)
    assert not finding.ok
    assert "Use --world process" in finding.consequence
