"""The tests of shardkv find wrong answers in solutions as students write them, even if an edition drops a rule."""

from dataclasses import replace
from functools import partial

import pytest

from labs.catalogue.selection import select_one
from labs.course import ENVIRONMENT_VARIABLE
from labs.course.freedoms import write_solution
from labs.mistakes.trial import trial_of
from labs.runner.options import TestOptions as Options
from labs.testing import Edit
from tests.solutions.learned_mistakes.shardkv import CORE, IN_PLAIN, SERVER
from tests.solutions.removals import REMOVALS
from tests.solutions.test_freedoms import course_named, freedom_named

pytestmark = pytest.mark.slow


def edits_of(words):
    (mistake,) = [each for each in IN_PLAIN if words in each.name]
    return mistake.edits


SECOND_COPY = REMOVALS["lab3-stage7-a second copy replaces the values-plain_lab3"].edits
NEWER_TABLE = edits_of("with the newest duplicate table")
SECOND_INSTALL = [Edit(CORE, "case Install() if op.num > shard.since:", "case Install() if op.num >= shard.since:")]
FORGETS_EARLY_DATA = [Edit(CORE, "self.early.setdefault(entry.num, {})[entry.shard] = entry", "pass")]
CONFIRMS_AT_ONCE = [Edit(SERVER, "await self.rsm.submit(request.install)", "self.rsm.submit(request.install)")]
MASTER = "shardmaster/server.py"
EACH_MASTER_PUSHES = [
    Edit(MASTER, "await self.rsm.submit(Completed(num))", "del self.state.pending[num]"),
    Edit(MASTER, "self.host.spawn(every(self.host, TAKEOVER_INTERVAL, self._complete_pending))", "pass"),
]
MASTER_KEEPS_CALLING = [
    Edit(MASTER, "while not self.alone and handover.request.num in self.state.pending:", "while not self.alone:")
]
SERVER_KEEPS_CALLING = [
    Edit(
        SERVER,
        "if self.store.shards[request.shard].since < request.num and (data := await self._fetch(request)):",
        "while not (data := await self._fetch(request)):\n    pass\nif data:",
    )
]
NOBODY_NEEDS = "test_nobody_needs_a_group_that_has_left"


def runs_of(edition, design, edits, test, monkeypatch, seeds, **options):
    """Run a test that gives points on the freedom `design` with these edits."""
    course, freedom = course_named(edition), freedom_named(design)
    if edition:
        monkeypatch.setenv(ENVIRONMENT_VARIABLE, str(course.file))
    item = select_one(course, f"shardkv::{test}")
    assert item.grade.points > 0
    write = partial(write_solution, replace(freedom, edits=(*freedom.edits, *edits)), course, course.known["lab3"])
    with trial_of(write, Options(course=course, **options)) as planted:
        return list(planted.run(item, seeds, digests=False))


@pytest.mark.parametrize(
    ("edition", "design", "edits", "test", "message"),
    [
        ("", "groups without a leader", SECOND_COPY, "test_late_data_of_a_shard", 'gave "old"'),
        ("", "the old group sends", FORGETS_EARLY_DATA, "test_kept_until_received", "as gone"),
        ("", "the old group sends", CONFIRMS_AT_ONCE, "test_kept_until_received", "is gone"),
        ("mit2015", "no call of a plain", SECOND_COPY, "test_late_data_of_a_shard", 'gave "old"'),
        ("mit2015", "no call of a plain", NEWER_TABLE, "test_server_that_missed_configurations", "gave"),
        ("eecs491", "no call of a pushing", SECOND_INSTALL, "test_late_data_of_a_shard", 'gave "old"'),
        ("eecs491", "no call of a pushing", EACH_MASTER_PUSHES, NOBODY_NEEDS, "by mck-at-sm-"),
        ("eecs491", "no call of a pushing", MASTER_KEEPS_CALLING, NOBODY_NEEDS, "by mck-at-sm-0"),
        ("eecs491", "a typical sharded service of EECS", SERVER_KEEPS_CALLING, NOBODY_NEEDS, "by ck-1 was not"),
    ],
)
def test_a_mistake_in_an_allowed_design_is_found(edition, design, edits, test, message, monkeypatch):
    for run in runs_of(edition, design, edits, test, monkeypatch, [1, 2, 3], world="sim"):
        assert run.status == "failed"
        assert message in run.message


def test_a_master_that_keeps_calling_a_group_that_has_left_loses_points_in_real_processes(monkeypatch):
    mistake = "eecs491", "no call of a pushing", MASTER_KEEPS_CALLING
    (run,) = runs_of(*mistake, NOBODY_NEEDS, monkeypatch, [1], world="process", patience=0.4)
    assert run.status == "failed"
    assert "by mck-at-sm-0" in run.message
