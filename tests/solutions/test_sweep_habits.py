"""Sweeps play the same episodes each time, and play them in full, whatever the habits of a correct solution are."""

import json
import re

import pytest

from labs.course.mistakes import Mistake, plant
from tests.commands import lab
from tests.solutions.sources import assemble
from tests.solutions.sweep_variants import (
    CONVERSATIONS,
    IDLES_OFTEN,
    PAUSES_LONG,
    PINGS_BEFORE_IT_SERVES,
    PROBES_RARELY,
    STATES,
    TEXTBOOK,
)

pytestmark = pytest.mark.slow


LEARNS = """
import json, os
from test_kvpaxos_sweeps import test_sweep_of_an_append as sweep
from labs.testing import graded

SUITE = "kvpaxos"
ORDERS = os.open({orders!r}, os.O_WRONLY | os.O_APPEND | os.O_CREAT)


@graded(part="B+", points=1, within=60.0)
async def test_learn(cluster):
    \"""Only the run that learns the steps.\"""
    cluster.tap_everything()
    await sweep(cluster)
    os.write(ORDERS, json.dumps(cluster.episodes[: sweep.grade.episodes]).encode() + b"\\n")
"""


def submission(folder, source, *edits):
    (package,) = assemble(source, folder / "original").glob("lab?_*")
    plant(Mistake("", "", "", edits, ()), package, folder / "mine")
    return "--submission", folder / "mine"


@pytest.mark.parametrize(
    ("habit", "runs"),
    [
        pytest.param([IDLES_OFTEN], ("--world", "sim", "--seeds", 8), id="agreements-sim"),
        pytest.param([IDLES_OFTEN], ("--world", "process", "--repeat", 8), id="agreements-process"),
        pytest.param(PROBES_RARELY, ("--world", "sim", "--seeds", 8), id="rare probes-sim"),
    ],
)
def test_idle_traffic_changes_no_graded_episode_and_pushes_out_no_step_of_the_action(tmp_path, habit, runs):
    orders, file = tmp_path / "orders", tmp_path / "test_learn.py"
    file.write_text(LEARNS.format(orders=str(orders)))
    lab("test", f"{file}::test_learn", *runs, *submission(tmp_path, TEXTBOOK, *habit), status=0)
    first, *others = map(json.loads, orders.read_text().splitlines())
    assert others == [first] * 7
    assert {name.split(":")[0] for name in first} == {"ck-1", "kv-0"}
    assert sum(name.startswith("kv-0:") for name in first) >= 20


@pytest.mark.parametrize("sweep", ["test_sweep_of_giving_a_shard", "test_sweep_of_receiving_a_shard"])
def test_all_episodes_arise_although_the_servers_pause_for_nearly_a_second(tmp_path, sweep):
    whose = submission(tmp_path, CONVERSATIONS, *PAUSES_LONG)
    done = lab("test", f"shardkv::{sweep}", *whose, "--world", "sim", "--seed", 1, status=0)
    assert "30 faults tried)" in done.stdout


def test_a_server_may_ping_before_it_serves(tmp_path):
    whose = submission(tmp_path, STATES, PINGS_BEFORE_IT_SERVES)
    said = lab("test", "pbservice", "-k", "sweep", *whose, "--world", "sim", "--seed", 1, status=0).stdout
    assert re.search(r"new backup.* 28 faults tried, \d more not injected\)", said)


@pytest.mark.parametrize("world", ["sim", "process"])
@pytest.mark.parametrize("trap", ["held", "lost"])
def test_a_server_that_restarts_meanwhile_may_ping_before_it_serves(tmp_path, world, trap):
    whose = submission(tmp_path, STATES, PINGS_BEFORE_IT_SERVES)
    episode = "--episode", f"pb-2:vs:Ping:reply:1:{trap}:the_backup_restarts"
    lab("test", "pbservice::test_sweep_of_an_append", *whose, *episode, "--world", world, "--seed", 1, status=0)
