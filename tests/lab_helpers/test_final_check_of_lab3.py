"""The final checks of lab 3 look at all that the rules promise, so that a search can find a mistake there."""

import pytest

from labs.catalogue.selection import select_one
from labs.course import ENVIRONMENT_VARIABLE
from labs.mistakes.trial import trial
from labs.runner.options import TestOptions as Options
from labs.testing import Edit, Mistake
from tests.solutions.test_freedoms import course_named
from tests.solutions.unseen import package_of

pytestmark = pytest.mark.slow

MASTER_CORE = "shardmaster/core.py"
MASTER = "shardmaster/server.py"
SERVER = "shardkv/server.py"
MOVE = 'elif op.kind == "move" and op.gid in groups and 0 <= op.number < len(shards):'
SUBMIT = "return await self.rsm.submit(request.op)"
GROUPS = "start:1:3:3:0"

CASES = {
    "a change without an effect makes a configuration": (
        "plain_lab3",
        Edit(MASTER_CORE, "if (shards, groups) != (current.shards, current.groups):", "if True:"),
        "start:3/leave:4:0:0.3",
        "only in its number",
    ),
    "a shard moves to an unknown group": (
        "plain_lab3",
        Edit(MASTER_CORE, MOVE, MOVE.replace("op.gid in groups and ", "")),
        "start:3/move:0:4:0:0.3",
        "must change nothing",
    ),
    "a restarted master returns wrong old configurations": (
        "lab3_pulled_shards",
        Edit(
            MASTER,
            "leader = self.rsm.leader",
            """
            num = getattr(request.op, "num", -1)
            if self.host.lives and not request.passed_on and 0 <= num < len(self.configs.configs):
                return Config(num, self.configs.configs[-1].shards, self.configs.configs[-1].groups)
            leader = self.rsm.leader
            """,
        ),
        "start:3/restart:2/wait:6",
        "the restarted sm-2",
    ),
    "Min stops rising": (
        "plain_lab3",
        Edit(MASTER, "return Number(self.rsm.paxos.min())", "return Number(min(1, self.rsm.paxos.min()))"),
        "start:3/wait:6",
        "Min() at sm-0",
    ),
    "one replica of a group answers no clerk": (
        "plain_lab3",
        Edit(SERVER, SUBMIT, f'if self.host.name.endswith("-2"):\n    await self.host.sleep(1000)\n{SUBMIT}'),
        GROUPS,
        "kv-100-2, kv-101-2",
    ),
    "a group stops at a configuration that does not concern it": (
        "plain_lab3",
        Edit(
            SERVER,
            "if config.num != num:",
            """
            mine = [[gid == self.group.gid for gid in each.shards] for each in (config, self.group.config)]
            if config.num != num or (self.group.gid == 101 and len(config.groups) == 3 and mine[0] == mine[1]):
            """,
        ),
        "start:1:1:1:1/join_or_leave:last:0.3/move:0:next:0.3",
        "each group to be in configuration",
    ),
    "a shard that is gone still has keys": (
        "lab3_unseen",
        Edit(SERVER, 'return Shard(shard, "gone", since, 0)', 'return Shard(shard, "gone", since, int(since > 2))'),
        f"{GROUPS}/move:0:next:0.3",
        "gone but with keys 0",
    ),
}


def play(course, package, edits, suite, program):
    with trial(Mistake("", "", "", tuple(edits), ()), package, Options(course=course, world="sim")) as solution:
        (run,) = solution.run(select_one(course, f"{suite}::test_generated"), [1], episode=program, digests=False)
    return run


@pytest.mark.parametrize("name", CASES)
def test_the_final_check_notices_a_mistake(name, tmp_path):
    design, edit, program, message = CASES[name]
    run = play(course_named(""), package_of(design, tmp_path), [edit], edit.file.partition("/")[0], program)
    assert run.status == "failed"
    assert message in run.message


def test_the_final_check_notices_a_pushing_master_that_is_stuck(monkeypatch):
    course = course_named("eecs491")
    monkeypatch.setenv(ENVIRONMENT_VARIABLE, str(course.file))
    lab = course.known["lab3"]
    stuck = Edit(
        MASTER,
        "await self.rsm.submit(request.op)",
        'if self.host.name == "sm-2":\n    await self.host.sleep(1000)\nawait self.rsm.submit(request.op)',
    )
    run = play(course, lab.solution / lab.package, [stuck], "shardkv", "start:3:1:1:0")
    assert run.status == "failed"
    assert "by mck-at-sm-2" in run.message
