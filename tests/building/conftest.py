import pytest

from labs import building


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(building, "runs_folder", lambda: tmp_path / "runs")
