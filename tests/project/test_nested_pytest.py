"""A pytest that one of our tests starts does not touch the temporary files of other runs."""

import getpass

import pytest

from tests.commands import python


@pytest.mark.slow
def test_the_files_of_earlier_runs_are_not_deleted(tmp_path):
    earlier = [tmp_path / f"pytest-of-{getpass.getuser()}" / f"pytest-{number}" for number in range(5)]
    for folder in earlier:
        folder.mkdir(parents=True)
    (tmp_path / "test_it.py").write_text("def test_it(tmp_path): pass\n")
    done = python("-m", "pytest", "test_it.py", folder=tmp_path, TMPDIR=str(tmp_path))
    assert "1 passed" in done.stdout
    assert all(folder.exists() for folder in earlier)
