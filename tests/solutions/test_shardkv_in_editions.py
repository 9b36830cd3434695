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
from tests.solutions.test_freedoms import course_named, freedom_named

pytestmark = pytest.mark.slow


def edits_of(words):
    (mistake,) = [each for each in IN_PLAIN if words in each.name]
    return mistake.edits


SECOND_COPY = edits_of("a second copy")
NEWER_TABLE = edits_of("with the newest duplicate table")
SECOND_INSTALL = [Edit(CORE, "case Install() if op.num > shard.since:", "case Install() if op.num >= shard.since:")]
FORGETS_EARLY_DATA = [Edit(CORE, "self.early.setdefault(entry.num, {})[entry.shard] = entry", "pass")]
CONFIRMS_AT_ONCE = [Edit(SERVER, "await self.rsm.submit(request.install)", "self.rsm.submit(request.install)")]
MASTER = "shardmaster/server.py"
EACH_MASTER_PUSHES = [
    Edit(MASTER, "await self.rsm.submit(Completed(num))", "del self.state.pending[num]"),
    Edit(MASTER, "self.host.spawn(every(self.host, TAKEOVER_INTERVAL, self._complete_pending))", "pass"),
]


@pytest.mark.parametrize(
    ("edition", "design", "edits", "test", "message"),
    [
        ("", "groups without a leader", SECOND_COPY, "test_late_data_of_a_shard", 'gave "old"'),
        ("", "the old group sends", FORGETS_EARLY_DATA, "test_kept_until_received", "as gone"),
        ("", "the old group sends", CONFIRMS_AT_ONCE, "test_kept_until_received", "is gone"),
        ("mit2015", "no call of a plain", SECOND_COPY, "test_late_data_of_a_shard", 'gave "old"'),
        ("mit2015", "no call of a plain", NEWER_TABLE, "test_server_that_missed_configurations", "gave"),
        ("eecs491", "no call of a pushing", SECOND_INSTALL, "test_late_data_of_a_shard", 'gave "old"'),
        ("eecs491", "no call of a pushing", EACH_MASTER_PUSHES, "test_kept_until_received", "by mck-at-sm-"),
    ],
)
def test_a_mistake_in_an_allowed_design_is_found(edition, design, edits, test, message, monkeypatch):
    course, freedom = course_named(edition), freedom_named(design)
    if edition:
        monkeypatch.setenv(ENVIRONMENT_VARIABLE, str(course.file))
    write = partial(write_solution, replace(freedom, edits=(*freedom.edits, *edits)), course, course.known["lab3"])
    with trial_of(write, Options(course=course, world="sim")) as planted:
        for run in planted.run(select_one(course, f"shardkv::{test}"), [1, 2, 3], digests=False):
            assert run.status == "failed"
            assert message in run.message
