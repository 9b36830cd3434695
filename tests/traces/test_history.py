"""Test how the history of a run is saved."""

from pathlib import Path

import pytest

from labs.traces import history
from labs.traces.history import History, Operation


def test_a_history_is_saved_completely_or_not_at_all(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The long values of a wrong server must not fill the disk, and a part of a history cannot be checked."""
    monkeypatch.setattr(history, "MAX_HISTORY_BYTES", 1000)
    operations = [Operation("c", "get", "k", result="\1" * length, call=1.0, return_=2.0) for length in (10, 200)]
    History(operations[:1]).write(tmp_path / "short")
    History(operations).write(tmp_path / "long")
    assert History.read(tmp_path / "short").operations == operations[:1]
    assert not (tmp_path / "long").exists()
