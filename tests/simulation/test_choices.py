"""Test the random choices of a simulated run: recording them, replaying them, and leaving some out."""

import asyncio
import json
from collections.abc import Callable
from pathlib import Path
from random import Random
from typing import Any

import pytest
from echo_lab.roles import Relay
from plays import passes, play
from repeated import break_everything

from labs.cluster import Cluster
from labs.cluster.choices import Choice, Choices
from labs.cluster.faults import EVIL, NONE, UNRELIABLE, Faults, MessageFate
from labs.cluster.storm import Storm
from labs.simulation.network import NORMAL_DELAY_RANGE
from labs.simulation.sim_cluster import SimCluster

HERE = Path(__file__).parent


def choices(schedule: list[Choice] | None = None) -> Choices:
    """Return a recorder whose clock always shows 1.5 seconds."""
    return Choices(schedule, lambda: 1.5)


def test_without_a_schedule_choices_are_random() -> None:
    made = choices()
    assert [made.choose("a die", lambda value=value: value, 0) for value in (3, 0, 5)] == [3, 0, 5]  # type: ignore[misc]
    assert made.choose("a coin", lambda: "tails", "heads") == "tails"
    assert made.made == [
        Choice("a die", 0, 1.5, 3, 0),
        Choice("a die", 2, 1.5, 5, 0),
        Choice("a coin", 0, 1.5, "tails", "heads"),
    ]


def test_choices_outside_of_the_schedule_have_their_simplest_outcome() -> None:
    made = choices([Choice("a die", 1, 0.0, 6, 0)])
    random, same = Random(1), Random(1)
    assert [made.choose("a die", lambda: random.randrange(1, 7), 0) for _ in range(3)] == [0, 6, 0]
    assert [choice.number for choice in made.made] == [1]
    for _ in range(3):
        same.randrange(1, 7)
    assert random.getstate() == same.getstate()


def test_a_fixed_choice_replaces_the_random_or_scheduled_outcome() -> None:
    mine = [Choice("a die", 1, 0.0, 4, 0)]
    for schedule, expected in ((None, [3, 4, 3]), ([Choice("a die", 0, 0.0, 6, 0)], [6, 4, 0])):
        made = Choices(schedule, lambda: 1.5, mine)
        assert [made.choose("a die", lambda: 3, 0) for _ in range(3)] == expected
        assert made.latest == Choice("a die", 2, 1.5, expected[-1], 0)
        assert [choice.value for choice in made.made] == [value for value in expected if value]


@pytest.mark.parametrize(
    ("faults", "fate"),
    [
        (NONE, MessageFate((0.0,), False, 0.0)),
        (EVIL, MessageFate((0.0,), False, 0.0)),
        (Faults(delay=0.4, reply_lost=0.9), MessageFate((0.4,), False, 0.0)),
        (Faults(request_lost=1.0), MessageFate((), False, 0.0)),
        (Faults(reply_lost=1.0, duplicate=1.0), MessageFate((0.0, 0.0), True, 0.0)),
    ],
)
def test_the_simplest_fate_has_only_faults_that_always_happen(faults: Faults, fate: MessageFate) -> None:
    assert faults.simplest == fate


def test_recorded_choices_replay_exactly_the_same_run() -> None:
    before = passes(break_everything)
    noted = passes(break_everything, record_choices=True)
    assert before.sim.choices == []
    assert noted.sim.digest == before.sim.digest
    assert {choice.of.split()[0] for choice in noted.sim.choices} == {"delay", "fate"}
    again = passes(break_everything, schedule=through_json(noted.sim.choices))
    assert again.sim.digest == before.sim.digest
    assert again.sim.choices == noted.sim.choices


def through_json(made: list[Choice]) -> list[Choice]:
    """Encode the choices as JSON and decode them again."""
    fields = [json.loads(json.dumps([c.of, c.number, c.time, c.value, c.simplest])) for c in made]
    return [Choice(*each) for each in fields]


async def relays(cluster: SimCluster) -> list[str]:
    """Return the replies to forty calls from a to b, one after another, over an unreliable link."""
    await cluster.start("echo", "a")
    await cluster.start("echo", "b")
    cluster.tap("b", UNRELIABLE)
    return [await cluster.call("a", Relay("b", str(number))) for number in range(40)]


def test_a_run_with_an_empty_schedule_has_no_faults_and_the_shortest_delays() -> None:
    async def scenario(cluster: SimCluster) -> None:
        assert "failed" not in await relays(cluster)
        assert cluster.network.delay("a", "b") == NORMAL_DELAY_RANGE[0]

    assert passes(scenario, schedule=[]).sim.choices == []
    assert "failed" in play(scenario).message


def test_one_fault_of_many_can_be_kept() -> None:
    heard: list[str] = []

    async def scenario(cluster: SimCluster) -> None:
        heard[:] = await relays(cluster)

    noted = passes(scenario, record_choices=True)
    losses = [choice for choice in noted.sim.choices if choice.of == "fate of a > b"]
    assert heard.count("failed") == len(losses) > 1
    passes(scenario, schedule=[losses[1]])
    assert [number for number, answer in enumerate(heard) if answer == "failed"] == [losses[1].number]


def storm_of(cluster: Cluster, actions: list[Any]) -> Storm:
    """Return a storm for five servers that kills two of them. It appends each of its actions to the list `actions`."""
    actions.clear()
    storm = Storm(cluster, ["a", "b", "c", "d", "e"], deaths=2)
    strike: Callable[..., Any] = storm._strike

    async def note_and_strike(kind: str, *details: Any) -> None:
        actions.append([round(cluster.now(), 6), kind, *details])
        await strike(kind, *details)

    storm._strike = note_and_strike  # type: ignore[method-assign]
    return storm


def test_a_schedule_can_contain_a_single_action_of_a_storm() -> None:
    actions: list[Any] = []

    async def scenario(cluster: SimCluster) -> None:
        for name in "abcde":
            await cluster.start("echo", name)
        storm = storm_of(cluster, actions)
        await storm.rage(4.0)
        dead = [name for name in storm.servers if not cluster.running(name)]
        assert len(dead) == sum(blow[1] == "kill" for blow in actions)
        assert all(cluster.link(src, dst).up for src in "abcde" for dst in "abcde")

    noted = passes(scenario, seed=3, record_choices=True)
    blows = [choice for choice in noted.sim.choices if choice.of == "storm"]
    assert [blow.value for blow in blows] == [each[1:] for each in actions]
    assert sum(blow[1] == "kill" for blow in actions) == 2
    passes(scenario, seed=3, schedule=[])
    assert actions == []
    for blow in blows:
        passes(scenario, seed=3, schedule=[blow])
        assert [each[1:] for each in actions] == [blow.value]


def test_choices_of_the_test_itself_can_be_replayed() -> None:
    async def scenario(cluster: SimCluster) -> None:
        done = [cluster.choose("step", lambda: cluster.random.choice("xyz"), "") for _ in range(20)]
        await asyncio.sleep(0)
        assert "y" not in done, "".join(done)

    failed = play(scenario, record_choices=True)
    assert failed.status == "failed"
    needed = [choice for choice in failed.sim.choices if choice.value == "y"][:1]
    assert f"{needed[0].value}" in play(scenario, schedule=needed).message
    passes(scenario, schedule=[choice for choice in failed.sim.choices if choice.value != "y"])
