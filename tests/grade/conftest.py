import pytest

from tests.grade.classes import probed


@pytest.fixture(autouse=True)
def _probed_once(monkeypatch):
    for name, value in probed().items():
        monkeypatch.setenv(name, value)
