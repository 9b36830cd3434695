"""On macOS, a folder has many spellings. The paths that the user types get the one of the system."""

import sys
from pathlib import Path

import pytest

from labs.support.paths import true_spelling
from tests.commands import lab, python
from tests.project.imitation.mac import Mac

needs_imitation = pytest.mark.skipif(sys.platform != "linux", reason="the imitation of a Mac runs on Linux")


def respelt(folder):
    """Return the name of a folder in another case. For the imitation, that must be a link."""
    other = folder.with_name(folder.name.swapcase())
    other.symlink_to(folder.name)
    return other


@pytest.mark.parametrize("typed", ["mine", "link", "link/new/file", "mine/../link", "missing/..", "/dev/null"])
def test_a_path_with_the_true_spelling_is_unchanged(tmp_path, monkeypatch, typed):
    (tmp_path / "mine").mkdir()
    (tmp_path / "link").symlink_to("mine")
    monkeypatch.chdir(tmp_path)
    assert true_spelling(Path(typed)) == Path(typed)


@pytest.mark.slow
@needs_imitation
def test_options_and_courses_get_the_true_spelling(tmp_path):
    desktop = tmp_path.resolve() / "Desktop"
    desktop.mkdir()
    (desktop / "course.toml").touch()
    mac = Mac(tmp_path / "mac")
    code = r"""if True:
        import sys
        from pathlib import Path
        from labs.course.course_loading import _find
        from labs.runner.options import FOLDER, NEW_FILE
        print(FOLDER(sys.argv[1]), NEW_FILE(sys.argv[1] + "/new/file"), _find(Path(sys.argv[1])), sep="\n")
    """
    printed = python("-c", code, respelt(desktop), **mac.environment).stdout
    assert printed.splitlines() == [f"{desktop}", f"{desktop}/new/file", f"{desktop}/course.toml"]


@pytest.mark.slow
@needs_imitation
def test_an_input_is_not_overwritten_through_another_spelling(tmp_path):
    history = tmp_path / "Desktop/history.jsonl"
    history.parent.mkdir()
    history.touch()
    mac = Mac(tmp_path / "mac")
    done = lab("linearizable", history, "--html", respelt(history.parent) / history.name, **mac.environment)
    assert "would overwrite the history itself" in done.stderr
