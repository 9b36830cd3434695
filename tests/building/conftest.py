import pytest

from labs.building import run_build


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(run_build, "runs_folder", lambda: tmp_path / "runs")
