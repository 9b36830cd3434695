"""The names of episodes, and their order."""

import shlex

import pytest
from hypothesis import given
from hypothesis import strategies as st

from labs.cluster.episodes import TRAP_DESCRIPTIONS, Episode, Step, background_steps, order_by_weight, shell_safe_word

words = st.text(max_size=80).map(shell_safe_word)
steps = st.builds(Step, words, words, words, st.booleans(), st.integers(1, 5))
episodes = st.builds(
    Episode, steps, st.sampled_from(list(TRAP_DESCRIPTIONS)), st.sampled_from(["it_rains", "it_snows"])
)


@given(episodes)
def test_a_name_is_enough_to_run_an_episode_whatever_a_request_is_called(episode):
    assert Episode.named(episode.name) == episode
    assert shlex.quote(episode.name) == episode.name


@pytest.mark.parametrize("name", ["", "3", "a:b:Ping:reply:1:eaten:it_rains", "a:b:Ping:reply:0:held:it_rains"])
def test_other_names_are_refused(name):
    with pytest.raises(ValueError, match="does not name a fault"):
        Episode.named(name)


def test_an_episode_reads_as_a_sentence(snapshot):
    held = Episode.named("pb-1:the_backup:Forward:reply:2:held:the_primary_restarts").in_words()
    late = Episode.named("ck-1:counter:Add:request:1:late:the_clerk_goes_on").in_words()
    assert "second Forward" in held
    assert not {"_", ":"} & set(held + late)
    assert [held, late] == snapshot


@given(st.dictionaries(episodes, st.sampled_from([0, 0.5, 1, 2]), max_size=20), steps)
def test_a_missing_step_does_not_reorder_the_other_episodes(weights, step):
    more = {Episode(step, trap, "it_rains"): 1 for trap in TRAP_DESCRIPTIONS}
    weights = {episode: weight for episode, weight in weights.items() if episode.step != step}
    order = order_by_weight(weights, "title")
    assert set(order) == {episode for episode, weight in weights.items() if weight}
    assert [episode for episode in order_by_weight(more | weights, "title") if episode not in more] == order


def test_each_step_comes_once_before_any_comes_twice():
    weights = {Episode(Step("a", "b", method, True), "held", other): 1 for method in "XYZ" for other in "pq"}
    assert {episode.step.method for episode in order_by_weight(weights, "title")[:3]} == set("XYZ")


def requests(text):
    return {Step(*each.split(":"), is_reply=False) for each in text.split()}


def is_from_a(step):
    return step.caller == "a"


POLLS = sorted(requests("a:b:Poll b:a:Poll b:c:Poll"))
EMPTY_AGREEMENTS = sorted(requests("a:b:Prepare a:b:Accept b:a:Prepare b:a:Accept b:c:Prepare b:c:Accept"))
AGREEMENT = requests("ck:a:Put a:b:Prepare a:b:Accept")


@given(st.sets(st.sampled_from(POLLS)), st.sets(st.sampled_from(POLLS), min_size=1))
def test_a_poll_is_routine_whoever_sends_it_and_whenever(during_the_action, idle):
    assert background_steps(AGREEMENT | during_the_action, idle, is_from_a) == during_the_action | idle


@given(st.sets(st.sampled_from(EMPTY_AGREEMENTS)), st.sets(st.sampled_from(["a:b", "b:a", "b:c"]), min_size=1))
def test_idle_agreements_do_not_make_the_steps_of_the_action_routine(during_the_action, idle_links):
    idle = {step for link in idle_links for step in requests(f"{link}:Prepare {link}:Accept")}
    routine = background_steps(AGREEMENT | during_the_action, idle, is_from_a)
    assert routine == (during_the_action | idle) - AGREEMENT


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("kv-0:a_peer:Accept:reply:1:caller_stalls:the_slow_server_restarts", "kv-0 stalls, and then restarts"),
        ("kv-0:a_peer:Accept:request:1:callee_stalls:the_slow_server_restarts", "a peer stalls, and then restarts"),
        ("ck-1:kv-0:Get:request:1:held:the_slow_server_restarts", "while kv-0 restarts"),
        ("kv-0:a_peer:Accept:reply:1:held:a_rival_answers_with_the_slow_servers_vote", "with kv-0's vote"),
        ("px-0:a_peer:Accept:reply:1:held:a_rival_decides_with_the_proposers_vote", "with the proposer's vote"),
        ("kv-0:a_peer:Accept:reply:1:held:a_rival_answers_and_its_voter_restarts", "and its voter restarts"),
    ],
)
def test_a_plan_names_the_slow_server_and_has_its_apostrophes(name, expected):
    assert expected in Episode.named(name).in_words()
