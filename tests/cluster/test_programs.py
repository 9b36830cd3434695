"""The engine of generated scenarios: names of programs, lasting faults, and the steps that all players share."""

import pytest

from labs.catalogue.selection import select_one
from labs.cluster.outcome import Outcome
from labs.cluster.programs import Swarm, name_of, parse
from labs.course import inherited_course
from labs.debugger.program_shrinking import delete_steps, shrink_program
from labs.debugger.shrinking_state import Budget
from labs.simulation.job import SimJob
from labs.testing import graded
from labs.traces.findings import Finding
from tests import simulating

COURSE = inherited_course()
Servers = select_one(COURSE, "kvpaxos::test_generated").grade.player


def state_after(program, look):
    """Play a program on the reference. Return the outcome, and what `look` returns before the faults end."""
    seen = []

    class Watched(Servers):
        async def _end_all_faults(self):
            seen.append(look(self))
            await super()._end_all_faults()

    outcome = simulating.run(
        lambda cluster: Watched(cluster).play(program), "lab2_kvpaxos", rules=COURSE.rules("lab2_kvpaxos")
    )
    assert outcome.status == "passed", outcome.message
    return outcome, seen[0]


def test_a_name_gives_back_its_steps_with_their_types():
    name = name_of([("start", 3), ("kill", "1"), ("wait", 0.25), ("resume",)])
    assert name == "start:3/kill:1/wait:0.25/resume"
    assert parse(name, Servers) == [("start", [3]), ("kill", ["1"]), ("wait", [0.25]), ("resume", [])]


@pytest.mark.parametrize(
    ("name", "advice"),
    [
        ("kill:1", "start:3"),
        ("start:4", "one of 3, 5"),
        ("start:3/start:3", "Choose one of deliver"),
        ("start:3/check", "Choose one of deliver"),
        ("start:3/kill", "kill:ROLE"),
        ("start:3/kill:primary", "one of 0, 1"),
        ("start:3/wait:soon", "float"),
        ("start:3/wait:inf", "60"),
    ],
)
def test_a_wrong_name_is_refused_with_advice(name, advice):
    with pytest.raises(ValueError, match=advice):
        parse(name, Servers)


def test_each_program_uses_its_own_subset_of_the_choices():
    subsets = {frozenset(swarm.pick(*"abc") for _ in range(50)) for swarm in map(Swarm, range(100))}
    assert len(subsets) == 7


@pytest.mark.parametrize(("ends", "is_up"), [("/end:0:1:lost", False), ("/end:0:1:lost/end:1:all:lost", True)])
def test_a_link_works_again_when_its_last_fault_has_ended(ends, is_up):
    program = f"start:3/fault:cut:0:1:all/fault:partition:1:all:all{ends}"
    assert state_after(program, lambda player: player.cluster.link("kv-0", "kv-1").up)[1] == is_up


@pytest.mark.parametrize(
    ("scope", "ending", "copies"),
    [
        ("all", "reversed", 3),
        ("first", "in_order", 1),
        ("later", "in_order", 2),
        ("all", "only_oldest", 1),
        ("all", "lost", 0),
    ],
)
def test_copies_of_several_requests_arrive_at_the_end_of_their_fault(scope, ending, copies):
    program = f"start:3/fault:copy:clerk:0:{scope}{'/do:append:0:1:0:1' * 3}/end:clerk:0:{ending}/wait:0.1"
    assert state_after(program, lambda player: player.cluster.seen.duplicates)[1] == copies


@pytest.mark.parametrize(
    ("kind", "value"), [("cut", ""), ("hold", ""), ("late", ""), ("lose_replies", "(2)"), ("hold_replies", "(2)")]
)
def test_a_fault_lasts_while_another_clerk_goes_on(kind, value):
    program = f"start:3/fault:{kind}:clerk:all:all/do:append:0:1:0:5/do:get:0:1:1:1"
    outcome, is_answered = state_after(program, lambda player: player.is_free("ck-1"))
    append, get, *_ = outcome.sim.operations
    assert not is_answered
    assert (get.client, get.result) == ("ck-2", value)
    assert append.return_ > get.return_


@pytest.mark.parametrize(("deliveries", "is_answered"), [("", False), ("/deliver:0:1:3:all" * 3, True)])
def test_held_calls_can_go_through_while_their_fault_lasts(deliveries, is_answered):
    program = f"start:3/fault:hold:all:all:all/do:append:0:1:0:0.1{deliveries}/wait:0.1"
    seen = state_after(program, lambda player: (player.is_free("ck-1"), bool(player.cluster.all_held())))[1]
    assert seen == (is_answered, True)


def test_a_server_restarts_again_only_after_a_restart():
    outcome, _ = state_after("start:5/kill:0/restart_again/restart:1/restart_again/restart_again", lambda _: None)
    assert outcome.played[2:-1] == [
        "2. Kill and restart kv-1.",
        *(f"{n}. Kill and restart kv-1 again." for n in (3, 4)),
    ]


def test_some_programs_get_each_extra_and_all_keep_their_steps():
    steps = [("look", 1), ("restart", "0"), ("look", 2)]
    programs = [Swarm(seed).with_extras(steps) for seed in range(100)]
    assert all([each for each in program if each in steps] == steps for program in programs)
    for method in "slow", "restart_again", "wait":
        assert {method in name_of(program) for program in programs} == {True, False}
    assert not any("restart" in name_of(Swarm(seed).with_extras([("kill", "0")])) for seed in range(100))


def slow_calls(program, **fields):
    """Play a program. Return the link, the method and the direction of each message whose delay is over 20 ms."""
    outcome = simulating.run(
        lambda cluster: Servers(cluster).play(program), "lab2_kvpaxos", record_choices=True, **fields
    )
    assert outcome.status == "passed", outcome.message
    delays = [choice for choice in outcome.sim.choices if choice.of.startswith("delay of")]
    return {(each.of, each.method, each.leg) for each in delays if each.value > 0.02}


def test_a_program_names_its_slow_kinds_of_message_and_shrinking_can_remove_their_delays():
    program = "start:3/slow:0.4:{}/do:append_many:0:1:0:30/do:append_many:0:1:1:30"
    slow = slow_calls(program.format(1))
    assert slow & slow_calls(program.format(1), seed=2)
    assert slow != slow_calls(program.format(2))
    assert slow_calls(program.format(1), schedule=[]) == set()


def test_impossible_steps_do_nothing_and_get_no_number():
    program = "start:3/resume/end:0:1:lost/kill:4/kill:0/kill:1/pause:0/retry:1:1/wait:1"
    outcome, killed = state_after(program, lambda player: list(player.killed))
    assert killed == ["kv-0"]
    assert outcome.played[1:-1] == ["1. Kill kv-0.", "2. Wait for 1 s."]


@pytest.mark.parametrize("needed", ["", "a", "t", "ajt", "bcdefgh"])
def test_shrinking_leaves_exactly_the_steps_that_are_needed(needed):
    assert delete_steps(list("abcdefghijklmnopqrst"), set(needed).issubset) == list(needed)


def test_ctrl_c_keeps_the_shortest_program_so_far():
    class Worker:
        def run(self, job):
            if job.episode == "start/a":
                raise KeyboardInterrupt
            yield Outcome(1, "failed" if "/a" in job.episode else "passed").with_sim(steps=1)

    budget = Budget()
    job = shrink_program(Worker(), SimJob("", seeds=[1], episode="start/a/b/c/d"), Finding(), budget, str)
    assert (job.episode, budget.interrupted) == ("start/a/b", True)


def test_a_generated_scenario_cannot_give_points():
    async def test_it(cluster):
        """A title."""

    with pytest.raises(ValueError, match="points=0"):
        graded(part="A", points=1, within=1.0, player=Servers)(test_it)
