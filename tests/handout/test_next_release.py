"""`lab handout` on a folder that exists: it keeps the options, and notices work."""

import pytest

from labs.handout import saved_options
from labs.update.release import RELEASE_FILE
from tests.commands import lab, refused
from tests.update.repositories import append, commit, sh

pytestmark = pytest.mark.slow


def test_a_handout_keeps_its_options_until_staff_change_them(tmp_path):
    options = "--edition mit2015 --reference lab2 --compiled --github --lab lab3 --seconds 700.0"
    lab("handout", tmp_path, *options.split(), status=0)
    again = lab("handout", tmp_path, status=0).stdout
    assert options in again
    assert "changed" not in again
    (tmp_path / RELEASE_FILE).unlink()  # as in 0.7.0
    assert saved_options.read(tmp_path).as_typed(tmp_path) == options
    lab("handout", tmp_path, "--edition", "none", "--reference", "none", "--no-github", status=0)
    assert not [name for name in ("course.toml", "lab2_kvpaxos", ".github") if (tmp_path / name).exists()]


def test_a_handout_keeps_its_course_and_never_drops_its_edition_unasked(tmp_path):
    folder, settings = tmp_path / "course", tmp_path / "term.toml"
    lab("handout", folder, "--edition", "mit2015", status=0)
    settings.write_text('labs = ["lab1"]\n')
    assert 'edition = "mit2015"' in refused("handout", folder, "--course", settings)
    append(settings, 'edition = "mit2015"\n')
    assert "no longer test lab2, lab3" in lab("handout", folder, "--course", settings, status=0).stdout
    append(settings, "essential = false\n")
    assert "changed: course.toml" in lab("handout", folder, status=0).stdout
    assert not (folder / "mine/lab2_kvpaxos").exists()
    settings.unlink()
    assert "--course" in refused("handout", folder)


def test_a_new_repository_becomes_a_handout_that_is_not_ready_while_it_has_work(tmp_path):
    folder = tmp_path / "course"
    folder.mkdir()
    (folder / "README.md").write_text("# Our course\n")
    commit(folder)
    lab("handout", folder, "--language", "go", status=0)
    assert (folder / "COURSE.md").read_text() == "# Our course\n"
    commit(folder)
    for name in ("paxos.go", "ballot.go"):
        append(folder / "mine/paxos" / name, "// solved\n")
    for _ in range(2):
        shown = lab("handout", folder, status=3).stdout
        assert all(f"skeleton: mine/paxos/{name}" in shown for name in ("paxos.go", "ballot.go"))
        assert "ready" not in shown
    (folder / "mine/paxos").rename(tmp_path / "paxos")
    assert "is ready" in lab("handout", folder, status=0).stdout
    assert not sh(folder, "git status --porcelain")
