"""The final checks of lab 2 demand what the rules promise, and no more."""

from functools import partial

import pytest

from labs.catalogue.selection import select_one
from labs.course import inherited_course
from labs.course.freedoms import write_solution
from labs.mistakes.trial import trial, trial_of
from labs.runner.options import TestOptions as Options
from labs.testing import Edit, Mistake
from tests.solutions.each_freedom import FREEDOMS
from tests.solutions.learned_mistakes.lab2 import STOPS_AT_OWN_DONE
from tests.solutions.unseen import package_of

COURSE = inherited_course()
OPTIONS = Options(course=COURSE, world="sim")
STOPS_AT_ANY_DONE = Edit(
    "paxos/paxos.py", "while self._is_pending(seq):", "while self._is_pending(seq) and seq > max(self._done):"
)
ONE_ANNOUNCER = (
    Edit("paxos/paxos.py", "self._restarted = host.lives > 0", "self._restarted = False\nself._turn = asyncio.Lock()"),
    Edit(
        "paxos/paxos.py",
        "await self._announce(peer, await self._unannounced[peer].get())",
        "seq = await self._unannounced[peer].get()\nasync with self._turn:\n    await self._announce(peer, seq)",
    ),
)
DROPS_WRITES_OF_NEW_CLIENTS = Edit(
    "kvpaxos/server.py",
    "if op.number > self.newest.get(op.client, 0):",
    "if op.number > self.newest.get(op.client, 100 * len(self.newest)):",
)


def play(solution, suite, program):
    (run,) = solution.run(select_one(COURSE, f"{suite}::test_generated"), [1], digests=False, episode=program)
    return run


def textbook_with(edits, folder):
    return trial(Mistake("", "", "", edits, ()), package_of("lab2-textbook", folder), OPTIONS)


@pytest.mark.parametrize(
    ("edits", "suite", "program", "message"),
    [
        (
            (STOPS_AT_OWN_DONE,),
            "paxos",
            "start:3/fault:partition:2:all:all/propose:0:0:text:0.1/done:0:0/wait:0.3",
            "each peer must learn the decision without proposing",
        ),
        (
            (STOPS_AT_ANY_DONE,),
            "paxos",
            "start:3/done:0:1/propose:0:2:text:0.1/propose:1:1:text:0.1",
            "a proposer must try until its instance is decided",
        ),
        (ONE_ANNOUNCER, "paxos", "start:3/kill:1", "its proposer is alive"),
        ((DROPS_WRITES_OF_NEW_CLIENTS,), "kvpaxos", "start:3/do:append:0:1:0:0.3", "(at kv-0)"),
    ],
    ids=["only the proposer is done", "only another peer is done", "a peer is dead", "a write after the faults"],
)
def test_the_final_check_notices_a_mistake(edits, suite, program, message, tmp_path):
    with textbook_with(edits, tmp_path) as solution:
        assert message in play(solution, suite, program).message


def test_a_peer_need_not_learn_an_instance_that_it_is_done_with(tmp_path):
    edit = Edit(
        "paxos/paxos.py",
        "self._decide(request.seq, request.value)",
        "if request.seq > self._done[self.peers.index(self.host.name)]:\n    self._decide(request.seq, request.value)",
    )
    with textbook_with((edit,), tmp_path) as solution:
        assert play(solution, "paxos", "start:3/done:2:0/propose:0:0:text:0.1").status == "passed"


def test_idle_replicas_need_not_find_a_decision_that_only_a_dead_one_knew():
    (freedom,) = [each for _, each in FREEDOMS if each.name.startswith("an idle replica asks for decided values")]
    program = "start:3/fault:hold:0:all:all/submit:0:text:0.02/deliver:0:1:2:all/kill:0/end:0:all:lost"
    with trial_of(partial(write_solution, freedom, COURSE, COURSE.known["lab2"]), OPTIONS) as solution:
        assert play(solution, "paxosrsm", program).status == "passed"
