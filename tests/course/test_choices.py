"""The record of a handout's choices, and what a submission can put in its place."""

import pytest

from labs.course import choices, read_course
from labs.support.paths import HANDOUT_CHECKSUMS


def handout(folder, settings):
    (folder / "labs").mkdir()
    (folder / HANDOUT_CHECKSUMS).write_text("00  lab2_kvpaxos/roles.py\n00  mine/lab3_shardkv/roles.py\n")
    (folder / "course.toml").write_text(settings)
    return folder


def test_an_archive_carries_the_settings_of_its_course(tmp_path):
    (tmp_path / "course.toml").write_text('edition = "mit2015"\n[points]\nlab1 = 40\n')
    (tmp_path / choices.CHOICES_FILE).write_text(choices.record(read_course(str(tmp_path))))
    claimed = choices.decode(choices.claimed_by(read_course(""), tmp_path))
    assert (claimed.edition, claimed.points) == ("mit2015", {"lab1": 40})


def test_a_whole_handout_shows_its_settings_and_given_solutions(tmp_path):
    claim = choices.claimed_by(read_course(""), handout(tmp_path, "essential = false\nfrom_a_later_release = 1"))
    assert choices.decode(claim) == choices.Choices(essential=False, references=("lab2",))


@pytest.mark.parametrize(
    "settings",
    ["<<<<<<< HEAD", "edition = 3", "points.lab1 = inf", "a." * 9000 + "a = 1", "a = " + "[" * 9000, "#" * 99999],
    ids=lambda text: text[:12],
)
def test_unreadable_settings_claim_nothing(tmp_path, settings):
    assert choices.claimed_by(read_course(""), handout(tmp_path, settings)) == ""
