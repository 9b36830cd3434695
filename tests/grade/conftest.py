import pytest

from tests.grade.classes import probed
from tests.grade.office import Office


@pytest.fixture(autouse=True)
def _probed_once(monkeypatch):
    for name, value in probed().items():
        monkeypatch.setenv(name, value)


@pytest.fixture
def office(effort):
    yield (office := Office(all_laws=effort > 1))
    office.teardown()
