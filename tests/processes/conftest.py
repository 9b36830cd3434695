"""Clusters of toy servers in real processes. The fixtures check that no process is left behind."""

import asyncio
import sys
import uuid
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import pytest

from labs.processes.forkserver_client import ForkServerClient, ForkServerPool
from labs.processes.leftovers import Leftovers, kill_leftovers
from labs.processes.process_cluster import ProcessCluster

HERE = Path(__file__).parent
sys.path.insert(0, str(HERE))  # the tests import the messages of the toy lab


@pytest.fixture(scope="session")
def run() -> str:
    """The run id of this pytest session."""
    return f"test-{uuid.uuid4().hex}"


@pytest.fixture(scope="session")
def fork_servers(run: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ForkServerPool]:
    """The fork servers of this session. At the end, check that they have left nothing behind."""
    fork_servers = ForkServerPool(run)
    yield fork_servers
    fork_servers.close()
    assert kill_leftovers(run, tmp_path_factory.getbasetemp()) == Leftovers(0, 0)


@pytest.fixture(scope="session")
def fork_server(fork_servers: ForkServerPool) -> ForkServerClient:
    """The fork server of the toy lab."""
    return fork_servers.get("toy_lab", [HERE])


@pytest.fixture
def unnoticed() -> Iterator[list[dict[str, Any]]]:
    """The reports of the event loop about exceptions that were not caught. At the end, there must be none."""
    mishaps: list[dict[str, Any]] = []
    yield mishaps
    assert mishaps == [], "an exception in the harness's event loop was not caught"


@pytest.fixture
async def cluster(
    fork_server: ForkServerClient, tmp_path: Path, unnoticed: list[dict[str, Any]]
) -> AsyncIterator[ProcessCluster]:
    """A cluster for toy servers in the test's own folder."""
    asyncio.get_running_loop().set_exception_handler(lambda _, mishap: unnoticed.append(mishap))
    async with ProcessCluster("toy_lab", fork_server, folder=tmp_path) as cluster:
        yield cluster
