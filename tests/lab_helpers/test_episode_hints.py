"""Each meanwhile of a sweep says what it catches, and its stage names rules that the assignment has."""

import re
from pathlib import Path

import pytest

from labs import starter
from labs.catalogue.discovery import graded_items
from labs.cluster.grading import catches_of
from labs.course import inherited_course
from labs.testing import Episode, Stage
from tests.simulating import run

COURSE = inherited_course()
SUITES = [suite for suite in COURSE.suites if suite.name in ("pbservice", "paxos", "paxosrsm", "kvpaxos", "durability")]


def rules_of(suite):
    """Return the numbers of the rules in the assignment of a suite."""
    files = starter.starting_files(COURSE, COURSE.lab_of(suite.package))
    text = files[Path("DURABILITY.md" if "durability" in suite.name else "README.md")].read_text()
    return set(re.findall(r"\*\*([A-Z]\d+)\.", text))


@pytest.mark.parametrize("suite", SUITES, ids=lambda suite: suite.name)
def test_each_meanwhile_has_a_hint_and_rules_of_its_assignment(suite, monkeypatch):
    hints, episode_rules, symptoms = {}, {}, set()

    async def sweep(stage, action, *meanwhiles, until=None):
        action.close()
        hints.update({meanwhile.__name__: catches_of(meanwhile) for meanwhile in meanwhiles})
        episode_rules.update(stage.episode_rules)
        for meanwhile in meanwhiles:
            episode = Episode.named(f"a:b:Get:request:1:held:{meanwhile.__name__}")
            symptoms.add(stage._hint(episode, meanwhile).symptom)
        raise AssertionError("the sweep begins")

    monkeypatch.setattr(Stage, "sweep", sweep)
    for item in graded_items(COURSE, suite).values():
        if item.grade.episodes:
            outcome = run(item.function, suite.package, rules=COURSE.rules(suite.package))
            assert "the sweep begins" in outcome.message
    assert hints
    assert not [name for name, hint in hints.items() if not hint.endswith(".")]
    assert sorted(episode_rules) == sorted(hints)
    assert symptoms <= {"", "wrong", "lost", "twice", "hang"}
    assert "wrong" in symptoms or suite.name == "durability"
    known = rules_of(suite)
    assert not [name for name, rules in episode_rules.items() if not (rules and known >= {*rules.split()})]
