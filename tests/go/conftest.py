import pytest

from tests.programs import need


@pytest.fixture(scope="session")
def compiler():
    need("go")
