"""Settings and fixtures for all tests."""

import inspect
import os
import signal
from functools import partial
from typing import Any, Final

import pytest
from hypothesis import HealthCheck, settings

from common.main import new_event_loop
from labs.simulation.one_run import run
from labs.support.suites import OPTIONAL

SAMPLES: Final = 5
"""With `--sample`, the cases of each test marked `sampled` are divided into this many samples."""


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the option that `lab check --quick` uses."""
    parser.addoption("--sample", type=int, metavar="N", help="Run one of the samples of the slowest tests.")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """With `--sample`, leave out the cases of slow tests that belong to other samples."""
    if (sample := config.getoption("sample")) is not None:
        cases = [item for item in items if _is_sampled(item)]
        others = set(cases) - set(cases[sample % SAMPLES :: SAMPLES])
        config.hook.pytest_deselected(items=list(others))
        items[:] = [item for item in items if item not in others]


def _is_sampled(item: pytest.Item) -> bool:
    """Whether a test is marked `sampled`, or runs an optional part of a lab in real processes."""
    is_optional = item.path.parent.name in {suite.lab for suite in OPTIONAL}
    return bool(item.get_closest_marker("sampled")) or (is_optional and item.name.endswith("[process]"))


def pytest_configure(config: pytest.Config) -> None:
    """Undo settings that the tests and their child processes would inherit from the shell.

    Some variables force colours even without a terminal. If pytest runs in the background or under nohup, it also
    ignores some signals that the tests need.
    """
    for name in ("FORCE_COLOR", "TTY_COMPATIBLE", "TTY_INTERACTIVE"):
        os.environ.pop(name, None)
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)
    if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN:
        signal.signal(signal.SIGHUP, signal.SIG_DFL)
    # On a busy machine, a single example of Hypothesis can take very long.
    settings.register_profile("any machine", deadline=None, suppress_health_check=[HealthCheck.too_slow])
    settings.load_profile("any machine")
    config.addinivalue_line("markers", "sampled: a slow test, of which `lab check --quick` runs only some cases")
    config.addinivalue_line(
        "markers", "simulated(package): run a coroutine test in the simulation, with servers of this package"
    )


@pytest.fixture
def anyio_backend() -> tuple[str, dict[str, Any]]:
    """Run coroutine tests marked `anyio` in the event loop that servers use."""
    return "asyncio", {"loop_factory": new_event_loop}


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> bool | None:
    """Run a test marked `simulated` that takes a `cluster`. The seed is the test's parameter `seed`, or else 1."""
    mark = pyfuncitem.get_closest_marker("simulated")
    if mark is None or "cluster" not in pyfuncitem.funcargs:
        return None
    _, *others = inspect.signature(pyfuncitem.function).parameters  # leave out the first parameter, the cluster
    arguments: dict[str, Any] = {name: pyfuncitem.funcargs[name] for name in others}
    outcome = run(partial(pyfuncitem.function, **arguments), mark.args[0], arguments.get("seed", 1))
    if outcome.status != "passed":
        pytest.fail(outcome.message, pytrace=False)
    return True
