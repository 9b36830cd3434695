"""Sweeps in `lab test`, `lab debug` and `lab shrink`."""

import json
import re
import shlex
import shutil

import pytest

from tests.commands import ROOT, lab, refused

COUNTER = ROOT / "examples/counter/solution/counter"
GET = "pbservice", "-k", "test_sweep_of_a_get"


def mistaken(folder, package, file, old, new):
    shutil.copytree(package, folder / package.name, ignore=shutil.ignore_patterns("__pycache__"))
    source = folder / package.name / file
    assert old in source.read_text()
    source.write_text(source.read_text().replace(old, new))
    return folder


def replay_of(done):
    return shlex.split(re.search(r"^replay +\S+ (.*)", done.stdout, re.MULTILINE)[1])


@pytest.fixture
def counter_sweep(tmp_path):
    """The example of the guide."""
    file = tmp_path / "test_counter_sweep.py"
    file.write_text(re.search(r"```python\n(.*?)```", (ROOT / "docs/authors/sweeps.md").read_text(), re.DOTALL)[1])
    return file


def test_a_correct_solution_passes_the_first_episodes_in_both_worlds(counter_sweep, tmp_path):
    done = lab("test", counter_sweep, "--world", "both", "--seeds", 1, "--out", tmp_path / "run", status=0)
    assert done.stdout.count("6 episodes)") == 2
    assert "The sweeps tried 6 of their 10 episodes. More seeds try the next ones." in done.stdout
    assert len(list((tmp_path / "run").rglob("trace.jsonl"))) == 1


@pytest.mark.parametrize("more", [("--seeds", 2), ("--for", "3s")])
@pytest.mark.sampled
def test_more_seeds_play_the_rest(counter_sweep, more):
    assert "The sweeps tried all their 10 episodes." in lab("test", counter_sweep, "--world", "sim", *more).stdout


@pytest.mark.parametrize(("world", "other"), [("sim", "process"), ("process", "sim")])
def test_a_failure_names_an_episode_that_fails_alone_in_either_world(counter_sweep, tmp_path, world, other):
    wrong = mistaken(tmp_path / "wrong", COUNTER, "server.py", "number > newest", "number != newest")
    done = lab("test", counter_sweep, "--submission", wrong, "--world", world, status=1)
    said = " ".join(done.stdout.replace("│", " ").split())
    assert "The episode: ck-1 gives up on the Add from ck-1 to counter, which arrives after the clerk goes on." in said
    replay = replay_of(done)
    assert replay[-2:] == ["--episode", "ck-1:counter:Add:request:1:late:the_clerk_goes_on"]
    lab(*replay, status=1)
    lab(*replay, "--world", other, status=1)


@pytest.mark.parametrize("world", ["sim", "process"])
def test_an_episode_that_does_not_arise_has_no_verdict(counter_sweep, world):
    episode = "ck-1:counter:Renamed:reply:1:held:the_clerk_goes_on"
    assert "did not arise" in lab("test", counter_sweep, "--world", world, "--episode", episode, status=3).stdout


def test_an_episode_does_not_hide_an_error_in_the_code(counter_sweep, tmp_path):
    wrong = mistaken(tmp_path / "wrong", COUNTER, "server.py", "class Server:", "class Server")
    episode = "--episode", "ck-1:counter:Add:reply:1:held:the_clerk_goes_on"
    assert "SyntaxError" in lab("test", counter_sweep, "--submission", wrong, "--world", "sim", *episode).stdout


def test_an_episode_needs_its_whole_name_and_a_sweep():
    assert "is not the name of an episode" in refused("test", *GET, "--episode", "7")
    episode = "--episode", "pb-1:pb-2:Forward:reply:1:held:the_clerks_go_on"
    assert "needs a sweep" in refused("test", "viewservice", *episode)
    assert "is no sweep" in refused("debug", "viewservice::test_first_primary", *episode)


@pytest.mark.slow
def test_the_debugger_and_the_shrinker_play_the_episode_that_fails(tmp_path):
    check = "if self.replica.view != view:\n                return False\n            if isinstance"
    careless = check.replace("!= view:", "!= view and not isinstance(reply, Accepted):")
    whose = (
        "--submission",
        mistaken(tmp_path / "wrong", ROOT / "lab1_pbservice", "pbservice/server.py", check, careless),
    )
    done = lab("test", *GET, *whose, "--world", "sim", "--seed", 1, status=1)
    assert re.search(r"pb-1 → pb-2: Forward\(viewnum=2, writes=\[\]\)[^─]*the episode begins", done.stdout)
    episode = replay_of(done)[-2:]
    test, saved = "pbservice::test_sweep_of_a_get", tmp_path / "run.json"
    lab("shrink", test, "--seed", 1, "--out", saved, *whose, status=0)
    assert json.loads(saved.read_text())["episode"] == episode[1]
    assert "exactly the run that was saved" in lab("replay", saved, *whose, status=1).stdout
    for words in [test, *episode], [test], ["--schedule", saved]:
        said = lab("debug", *words, *whose, typed="failure\n", status=0).stdout
        assert "seed 1 has failed" in said
        assert "The episode: the reply to the Forward from pb-1 to pb-2 is held back while" in said
