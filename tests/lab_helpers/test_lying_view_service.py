"""The tests of lab 1 must end with a verdict, and not crash, if a view has the right type but makes no sense."""

from random import Random

import pytest
from pbservice_helpers import Service

from common.host import CallFailed
from common.protocol import Ping, View
from lab1_pbservice.viewservice.server import ViewServer
from labs.cluster.grading import Inconclusive
from labs.course import inherited_course
from labs.runner.discovery import graded_items
from labs.simulation.one_run import run

TESTS = {
    name: item
    for suite in inherited_course().find_suites("lab1")
    for name, item in graded_items(inherited_course(), suite).items()
}
LIES = [
    lambda view: View(view.viewnum, "", ""),
    lambda view: View(view.viewnum, "", view.backup),
    lambda view: View(view.viewnum, view.primary, ""),
    lambda view: View(view.viewnum, view.primary, view.primary),
    lambda view: View(view.viewnum, view.backup, view.primary),
    lambda view: View(view.viewnum, "nobody", view.backup),
    lambda view: View(view.viewnum, view.primary, "nobody"),
    lambda view: View(view.viewnum, "vs", "ck-1"),
    lambda view: View(view.viewnum + 1, "pb-1", "pb-2"),
    lambda view: View(-(2**63), view.primary, view.backup),
]


def crash_of(monkeypatch, name, lie, honest_replies):
    """Run a test with a view service that begins to lie about the view. Return the traceback if the test crashes."""
    get_view, replies, crashed = ViewServer.get_view, 0, False

    def lying(server, request):
        nonlocal replies
        replies += 1
        view = get_view(server, request)
        return view if replies <= honest_replies else lie(view)

    async def watched(cluster):
        nonlocal crashed
        try:
            await TESTS[name].function(cluster)
        except Exception as error:
            crashed = not isinstance(error, AssertionError | CallFailed | Inconclusive)
            raise

    with monkeypatch.context() as patch:
        patch.setattr(ViewServer, "get_view", lying)
        outcome = run(watched, "lab1_pbservice", 1, TESTS[name].grade.within, patience=0.2)
    return outcome.message if crashed else ""


@pytest.mark.parametrize("name", TESTS)
def test_a_senseless_view_crashes_no_test(monkeypatch, name, effort):
    random = Random(name)
    for lie in random.sample(LIES, 2 * effort - 1):
        assert not crash_of(monkeypatch, name, lie, honest_replies=int(2 ** random.uniform(0, 5)))


@pytest.mark.parametrize("lie", LIES[:2] + LIES[5:6], ids=["empty", "no primary", "unknown primary"])
def test_a_view_without_a_real_primary_gets_a_verdict_at_any_moment(monkeypatch, lie):
    for honest_replies in range(12):
        assert not crash_of(monkeypatch, "test_primary_failure", lie, honest_replies)


def test_a_test_may_still_play_a_server_of_its_own():
    async def scenario(cluster):
        service = await Service.start(cluster, 1)
        await cluster.call("vs", Ping("played", 0))
        await service.until_view("pb-1", "played")

    assert run(scenario, "lab1_pbservice", 1).status == "passed"
