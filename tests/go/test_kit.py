"""The Go kit and the skeleton, with a real compiler. Without Go these tests are skipped. In CI, they fail."""

import asyncio
import os
import re
import shutil
import subprocess
import uuid
import zipfile
from contextlib import asynccontextmanager, closing
from pathlib import Path

import msgpack
import pytest

from common.host import CallFailed, CallRefused
from common.protocol import (
    Decided,
    DoneUpTo,
    Forgotten,
    Get,
    GetView,
    Max,
    Pending,
    Place,
    Start,
    Status,
    Submit,
    Value,
    shard_of,
)
from labs.archives.pack import pack
from labs.building import BuildFailed, build_submission, run_build
from labs.cluster import hang_report, log_warnings
from labs.course import read_course
from labs.course.submission import commands
from labs.go import go_build, go_submission
from labs.processes.forkserver_client import ForkServerClient
from labs.processes.process_cluster import ProcessCluster
from labs.testing import ServerStopped

pytestmark = pytest.mark.needs("go")

HERE = Path(__file__).parent
COURSE = read_course("")
PACKAGE = "lab2_kvpaxos"


@pytest.fixture(scope="module")
def toy(tmp_path_factory):
    return build_submission(commands(COURSE, HERE / "toy")[PACKAGE], tmp_path_factory.mktemp("builds"))


@pytest.fixture
def mine(tmp_path):
    """The untouched skeleton of all labs."""
    for name, file in go_submission.skeleton(COURSE.labs).items():
        (tmp_path / "mine" / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, tmp_path / "mine" / name)
    return tmp_path / "mine"


@asynccontextmanager
async def peers(command, folder):
    with closing(ForkServerClient(PACKAGE, f"test-{uuid.uuid4().hex}", command=command)) as starter:
        async with ProcessCluster(PACKAGE, starter, folder=folder) as cluster:
            for name in "ab":
                await cluster.start("paxos", name, peers=["a", "b"])
            yield cluster


async def tell(cluster, value, seq=0):
    """Let a send a value to b. Return how the call went."""
    await cluster.call("a", Start(seq, value))
    return (await cluster.call("a", Status(seq))).value


async def last_words(cluster, value):
    with pytest.raises((CallFailed, ServerStopped)):
        await cluster.call("a", Start(0, value))
    with pytest.raises(ServerStopped) as stopped:
        await cluster.until(lambda: False, 10, "the end of a")
    return str(stopped.value)


def run(folder, *words):
    environment = os.environ | go_build.BUILD_ENVIRONMENT
    done = subprocess.run(words, cwd=folder, env=environment, capture_output=True, errors="replace")
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.slow
def test_values_arrive_as_with_gob(mine):
    shutil.copy(HERE / "wire_test.go", mine / "kit/internal/wire")
    assert run(mine, "go", "test", "-vet=off", "./kit/internal/wire").startswith("ok")


@pytest.mark.slow
def test_the_stand_ins_behave_like_the_standard_packages(mine):
    shutil.copytree(Path(go_submission.__file__).parent / "kit", mine / "kit", dirs_exist_ok=True)
    folder = shutil.copytree(HERE / "probes", mine / "kit/probes")
    words = ("go", "run", "-tags=netgo,osusergo", "probes.go")
    expected = run(folder, *words, "real.go").splitlines()
    assert expected[-1] == "end: []"
    source = (folder / "probes.go").read_text()
    for package, stand_in in {"net": "sockets", "net/rpc": "rpc", "encoding/gob": "gob"}.items():
        source = source.replace(f'"{package}"', f'"labs/kit/standins/{stand_in}"')
    (folder / "probes.go").write_text(source)
    assert run(folder, *words, "kit.go").splitlines() == expected


@pytest.mark.slow
def test_the_skeleton_is_an_ordinary_module(mine):
    assert not run(
        mine, "gofmt", "-l", ".", HERE, Path(go_submission.__file__).parent, *(HERE.parent / "graded").glob("*/go")
    )
    run(mine, "go", "vet", "-tags=netgo", "./...")


@pytest.mark.parametrize(
    ("package", "role", "arguments", "todo"),
    [
        ("lab1_pbservice", "pbserver", '{"viewserver": "vs"}', "pbservice/server.go"),
        ("lab3_shardkv", "shardkv", '{"gid": 1, "masters": [], "servers": ["a"]}', "shardkv/server.go"),
    ],
)
@pytest.mark.slow
def test_the_skeleton_says_what_to_write(mine, tmp_path, package, role, arguments, todo):
    command = build_submission(commands(COURSE, mine)[package], tmp_path / "builds")
    words = [*command.words, role, "a", tmp_path / "network", arguments]
    done = subprocess.run(words, cwd=command.folder, capture_output=True, text=True, timeout=60)
    assert f"is still to be written: {todo}" in done.stderr


@pytest.mark.slow
def test_a_compiler_error_names_the_students_line(mine, tmp_path):
    (mine / "paxos/more.go").write_text('package paxos\n\nimport "net/rpc"\n\nvar _ = rpc.NewServer(missing)\n')
    with pytest.raises(BuildFailed, match=r"mine/paxos/more.go:5:23: "):
        build_submission(commands(COURSE, mine)[PACKAGE], tmp_path / "builds")


@pytest.mark.slow
def test_a_parameter_of_the_wrong_type_is_named(mine, tmp_path):
    file = mine / "pbservice/client.go"
    file.write_text(re.sub(r"func MakeClerk\((\w+) string", r"func MakeClerk(\1 string, n int", file.read_text()))
    command = build_submission(commands(COURSE, mine)["lab1_pbservice"], tmp_path / "builds")
    words = [*command.words, "clerk", "a", tmp_path / "network", '{"viewserver": "vs"}']
    done = subprocess.run(words, cwd=command.folder, capture_output=True, text=True, timeout=60)
    assert "parameter 2 of pbservice.MakeClerk has the type int, but must be a string" in done.stderr


def test_a_missing_function_is_not_reported_as_an_error_in_our_files(mine, tmp_path):
    file = mine / "kvpaxos/client.go"
    file.write_text(file.read_text().replace("func MakeClerk(", "func NewClerk("))
    with pytest.raises(BuildFailed, match=r"(?s)^your code lacks a name .*undefined: kvpaxos.MakeClerk$") as failed:
        build_submission(commands(COURSE, mine)[PACKAGE], tmp_path / "builds")
    assert "kit/" not in str(failed.value)


@pytest.mark.anyio
@pytest.mark.slow
async def test_the_skeleton_of_2014_runs_without_append(tmp_path):
    command = commands(COURSE, HERE / "of_2014")[PACKAGE]
    assert "skeleton of 2014" in command.edition_hint(COURSE)
    async with peers(build_submission(command, tmp_path / "builds"), tmp_path) as cluster:
        assert await cluster.call("a", Status(0)) == Pending()
        assert await tell(cluster, "x") == "x"
        await cluster.call("a", DoneUpTo(0))
        assert await cluster.call("a", Status(0)) == Forgotten()
        clerk = await cluster.clerk("ck", servers=["a"])
        assert await clerk.get("k") == "k"
        with pytest.raises(CallRefused, match="this is the skeleton of 2014, which has PutHash in place of Append"):
            await clerk.append("k", "v")


@pytest.mark.anyio
@pytest.mark.slow
async def test_a_clerk_may_return_results_and_other_differences_are_named(tmp_path):
    mine = shutil.copytree(HERE / "of_2014", tmp_path / "mine")
    (mine / "src/kvpaxos/kvpaxos.go").write_text("""package kvpaxos

type Clerk struct{ value string }

func StartServer(servers []string, me int) {}
func MakeClerk(servers []string) *Clerk    { return &Clerk{} }

func (ck *Clerk) Get(key string) string     { return ck.value }
func (ck *Clerk) Put(key string, value int) {}
func (ck *Clerk) Append(key any, value string, options ...int) (string, error) { ck.value += value; return "", nil }
""")
    async with peers(build_submission(commands(COURSE, mine)[PACKAGE], tmp_path / "builds"), tmp_path) as cluster:
        clerk = await cluster.clerk("ck", servers=["a"])
        await clerk.append("k", "v")
        assert await clerk.get("k") == "v"
        with pytest.raises(CallRefused, match=r"has Put\(string, int\), but the tests call Put\(key, value string\)"):
            await clerk.put("k", "v")


@pytest.mark.anyio
@pytest.mark.slow
async def test_a_stuck_server_shows_its_goroutines_and_warnings_and_goes_on(toy, tmp_path):
    async with peers(toy, tmp_path) as cluster:
        await tell(cluster, "x")
        cluster.pause("b")
        for value in ("deadlock", "y"):
            cluster.spawn(cluster.call("a", Start(1, value), None))
        said = ""
        while not all(each in said for each in ("for a mutex", "for a reply\n", "a waits for b (Paxos.Tell, ")):
            assert cluster.now() < 60, said
            said = hang_report.summary(await hang_report.describe(cluster))
        place = r"src/paxos/paxos.go:\d+"
        assert re.search(
            rf"Start: it waits for a mutex\n +at {place} in lockAgain: .*\n +called from {place} in Start", said
        )
        assert said.count("arrive as zero: paxos.TellArgs (hops).") == cluster.log("a").count("hops") == 1
        assert await cluster.call("a", Status(0)) == Decided("told")
        assert not (await cluster.snapshot("a")).tasks, "graded tests would take it for Python, and ask for more"


@pytest.mark.anyio
@pytest.mark.slow
async def test_a_request_that_cannot_be_sent_is_one_warning_although_the_solution_prints_nothing(toy, tmp_path):
    async with peers(toy, tmp_path) as cluster:
        for seq in range(2):
            await tell(cluster, "unregistered", seq)
        warning = "a message cannot be sent: type not registered for interface: paxos.Unregistered."
        assert cluster.log("a").count(warning) == 1
        assert f"Warning: {warning}" in log_warnings.describe([cluster.log("a")])


@pytest.mark.anyio
@pytest.mark.slow
async def test_calls_follow_the_links(toy, tmp_path):
    async with peers(toy, tmp_path) as cluster:
        assert await tell(cluster, "é\0") == "told"
        assert await cluster.call("b", Status(0)) == Decided("é\0")
        cluster.cut("a", "b")
        assert await tell(cluster, "x") == "dial"
        cluster.heal()
        cluster.pause("b")
        assert await tell(cluster, "hurry") == "no reply"
        assert (await cluster.call("a", Max())).seq == 0
        await cluster.kill("b")
        await cluster.restart("b")
        assert (await cluster.call("b", Max())).seq == 1, "b knows that it has restarted"
        assert await tell(cluster, "x") == "told"
        cluster.hold("a", "b")
        lost = cluster.spawn(tell(cluster, "x"))
        await cluster.until(lambda: bool(cluster.held("a", "b")), 10, "the request")
        cluster.drop("a", "b", cluster.held("a", "b")[0].number)
        assert (await lost).startswith("network: ")
        with pytest.raises(CallRefused, match="has no method GetView"):
            await cluster.call("a", GetView())


@pytest.mark.anyio
@pytest.mark.slow
async def test_a_client_that_ends_its_input_gets_its_reply(toy, tmp_path):
    async with peers(toy, tmp_path) as cluster:
        reader, writer = await asyncio.open_connection(*(cluster.net / "a/a").read_text().split())
        writer.write(msgpack.packb([0, 7, "Start", [0, "x"]]))
        writer.write_eof()
        assert msgpack.unpackb(await reader.read()) == [1, 7, None, ["Done"]]
        writer.close()


@pytest.mark.anyio
@pytest.mark.slow
async def test_an_idle_server_returns_freed_memory(toy, tmp_path):
    async with peers(toy, tmp_path) as cluster:
        before = cluster.memory("b")
        await tell(cluster, "x" * 20_000_000)
        await cluster.call("b", DoneUpTo(0))
        await cluster.until(lambda: cluster.memory("b") < before + 10_000_000, 10, "less memory")


@pytest.mark.anyio
@pytest.mark.slow
async def test_a_panic_names_the_students_line(toy, tmp_path):
    line = (HERE / "toy/src/paxos/paxos.go").read_text().split("\n").index('\t\tpanic("as asked")') + 1
    async with peers(toy, tmp_path) as cluster:
        assert f"src/paxos/paxos.go:{line} " in await last_words(cluster, "panic")
        assert "/src/paxos" not in cluster.log("a").replace("labs/src/paxos", "")


@pytest.mark.anyio
@pytest.mark.slow
async def test_a_race_ends_the_server(tmp_path):
    command = build_submission(commands(COURSE, HERE / "toy")[PACKAGE], tmp_path / "builds", race=True)
    async with peers(command, tmp_path) as cluster:
        lines = (await last_words(cluster, "race")).split("\n")
        accesses = {re.sub(r"^(read|write) at src/paxos/paxos.go:\d+ ", "", line) for line in lines[1:3]}
        assert accesses == {"in Start: px.racy++", "in Start.func1: go func() { px.racy++ }()"}
        assert "DATA RACE" in cluster.log("a")
        assert "logs/a.log" in lines[3]


@pytest.mark.slow
def test_a_packed_lab_has_all_its_packages_and_no_others(mine, tmp_path, monkeypatch):
    monkeypatch.setattr(run_build, "runs_folder", lambda: tmp_path / "runs")
    assert pack(COURSE, "lab2", mine, tmp_path / "lab2.zip") == 0
    with zipfile.ZipFile(tmp_path / "lab2.zip") as archive:
        assert {name.partition("/")[0] for name in archive.namelist()} == {"go.mod", "paxos", "paxosrsm", "kvpaxos"}


@asynccontextmanager
async def michigan(package, folder):
    command = build_submission(commands(COURSE, HERE / "michigan")[package], folder.parent / "michigan-builds")
    with closing(ForkServerClient(package, f"test-{uuid.uuid4().hex}", command=command)) as starter:
        async with ProcessCluster(package, starter, folder=folder) as cluster:
            yield cluster


@pytest.mark.anyio
@pytest.mark.slow
async def test_a_michigan_clerk_gets_a_new_name_at_each_start(tmp_path):
    async with michigan("lab1_pbservice", tmp_path) as cluster:
        await cluster.start("pbserver", "a", viewserver="vs")
        await cluster.start("clerk", "ck", viewserver="vs")
        assert await cluster.call("ck", Get("k")) == Value("ck.0")
        await cluster.kill("ck")
        await cluster.restart("ck")
        assert await cluster.call("ck", Get("k")) == Value("ck.1")


@pytest.mark.anyio
@pytest.mark.slow
async def test_michigan_gets_integers_and_distinct_operations(tmp_path):
    async with michigan(PACKAGE, tmp_path) as cluster:
        await cluster.start("paxos", "a", peers=["a"])
        assert [await tell(cluster, value) for value in ("21", "021", "x")] == ["42", "021", "x"]
        await cluster.start("rsm", "b", peers=["b"])
        assert [await cluster.call("b", Submit("x")) for _ in range(2)] == [Place(0), Place(1)]


@pytest.mark.anyio
@pytest.mark.slow
async def test_michigan_has_our_shards_and_masters_without_groups(tmp_path):
    async with michigan("lab3_shardkv", tmp_path) as cluster:
        await cluster.start("clerk", "ck", masters=[])
        for key in ("", "?x", "é"):
            assert await cluster.call("ck", Get(key)) == Value(str(shard_of(key, 16)))
        for name, alone in (("a", True), ("b", False)):
            await cluster.start("shardmaster", name, servers=[name, "master"], alone=alone)
            await cluster.until(lambda name=name: "master false" in cluster.log(name), 10, "the log")
            assert ("group true" in cluster.log(name)) == alone
