import pytest


@pytest.fixture(autouse=True)
def _with_forked_workers(forked_workers):
    """Nearly all tests here run a solution of their own."""
