"""Which episodes a sweep plays, and which of them count."""

from collections import Counter

from hypothesis import given
from hypothesis import strategies as st

from labs.cluster.episodes import EpisodeCounts
from labs.cluster.outcome import Outcome
from labs.cluster.sweep_episode_loop import MAX_REPLACEMENTS, count_episodes, run_episodes


def ran(order, size, seed=1, tries=2, triggers_at=None, failing=""):
    """Return the tally and all runs. `triggers_at` has the try in which an episode arises, if that is not the first."""
    runs = []

    def run(name):
        runs.append(name)
        triggered = runs.count(name) >= (triggers_at or {}).get(name, 1)
        return Outcome(seed, "failed" if name in failing else "passed", episode=name, triggered=triggered)

    return count_episodes(run_episodes(order, size, run, tries, seed), len(order)), "".join(runs)


def test_seeds_go_through_the_order_and_begin_again():
    assert [ran("abcde", 2, seed)[1] for seed in range(5)] == ["e", "ab", "cd", "e", "ab"]
    assert ran("", 2, seed=7) == (EpisodeCounts(), "")


def test_an_episode_gets_a_second_try_and_then_the_next_one_replaces_it():
    assert ran("abcde", 3, triggers_at={"a": 2, "b": 3}) == (EpisodeCounts(5, set("acd"), {"b"}), "aabbcd")


def test_a_failure_ends_the_sweep_without_a_second_try():
    assert ran("abcde", 4, failing="b") == (EpisodeCounts(5, set("ab")), "ab")
    assert ran("abcde", 4, failing="b", triggers_at={"b": 2}) == (EpisodeCounts(5, {"a"}, {"b"}), "ab")


@given(st.lists(st.integers(1, 3), max_size=60), st.integers(1, 30))
def test_only_triggered_episodes_count_and_the_runs_have_a_limit(needed_tries, size):
    triggers_at = {chr(ord("A") + number): each for number, each in enumerate(needed_tries)}
    order = "".join(triggers_at)
    counts, runs = ran(order, size, triggers_at=triggers_at)
    tried = "".join(Counter(runs))
    assert order.startswith(tried)
    assert counts.ran == {name for name in tried if triggers_at[name] <= 2}
    assert counts.missed == set(tried) - counts.ran
    assert len(tried) <= size + MAX_REPLACEMENTS
    assert len(counts.ran) == size or tried == order[: size + MAX_REPLACEMENTS]


def test_an_episode_that_arises_with_another_seed_is_no_longer_missed():
    counts = EpisodeCounts(4, {"a"}, {"b", "c"})
    counts += EpisodeCounts(4, {"b"}, {"a"})
    assert counts == EpisodeCounts(4, {"a", "b"}, {"c"})


def test_a_short_order_is_not_few_episodes_but_an_empty_one_is():
    assert not EpisodeCounts(2, set("ab")).ran_few(30)
    assert not EpisodeCounts(50, set("ab"), set("cde")).ran_few(4)
    assert EpisodeCounts(50, set("ab"), set("cde")).ran_few(5)
    assert EpisodeCounts().ran_few(30)
