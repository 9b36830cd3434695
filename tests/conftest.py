"""Settings and fixtures for all tests.

A test that takes syrupy's fixture `snapshot` compares text with a file in the folder `__snapshots__` beside it. After
you have changed some output on purpose, renew these files, and read their diff:

    .venv/bin/pytest -m syrupy_snapshot --snapshot-update

That command keeps the snapshot of a test that you have renamed or deleted. `pytest FILE --snapshot-update` removes it.
"""

import gc
import inspect
import os
import signal
from collections.abc import Iterator
from contextlib import closing, suppress
from functools import partial
from typing import Any

import pytest

from common.main import new_event_loop
from labs.catalogue.order import long_first_shares
from labs.cluster.grading import grading_info_of
from labs.course import read_course
from labs.runner.pytest_plugin import variant_of
from labs.simulation import worker_pool
from labs.support.explanation_errors import STRICT_VARIABLE
from tests import commands
from tests.editing import edit as edit
from tests.forked_workers import ForkServer
from tests.programs import need
from tests.simulating import run

INHERITED_VARIABLES = {
    *("FORCE_COLOR", "TTY_COMPATIBLE", "TTY_INTERACTIVE", "SSH_CONNECTION"),
    *("CLASSROOM", "ASSIGNMENT", "SUBMISSION_TAG", "COMMIT_URL", "RELEASE_URL", "REVIEW_URL"),  # of Classroom 50
}
"""Variables that change what `lab` prints or writes. A test that needs one sets it."""

pytest.register_assert_rewrite("tests.story.subjects")  # so that its failures show values, as those of a test do


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the option that `lab check` uses."""
    parser.addoption("--quick", action="store_true", help='Like -m "not slow", with fewer cases in random searches.')


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Function]) -> None:
    """Before `-m` selects tests, mark as slow the long graded tests, and all but the first test of each sample."""
    samples = set()
    for item in items:
        sample = _sample_of(item)
        if sample in samples or _is_slow_graded_test(item):
            item.add_marker("slow")
        if sample and not item.get_closest_marker("slow"):
            samples.add(sample)
    if config.getoption("quick"):
        chosen = config.option.markexpr
        config.option.markexpr = f"({chosen}) and not slow" if chosen else "not slow"


def _sample_of(item: pytest.Function) -> object:
    """Return the group of tests of which the quick check takes only the first, or None if this test is in no group."""
    if grading_info_of(item.function):
        main_folders = [lab.tests for lab in read_course("").main_labs]
        return None if item.path.parent in main_folders else item.path
    return item.function if item.get_closest_marker("sampled") else None


def _is_slow_graded_test(item: pytest.Function) -> bool:
    return bool(grading_info_of(item.function)) and (variant_of(item).world == "process" or _is_long(item))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Let only tests with a mark run commands, so that the quick check stays quick. Look for the needed programs."""
    for mark in item.iter_markers("needs"):
        need(*mark.args)
    commands.is_allowed = bool(item.get_closest_marker("slow") or item.get_closest_marker("command"))


@pytest.hookimpl(specname="pytest_collection_modifyitems", wrapper=True)
def pytest_start_the_longest_tests_first(config: pytest.Config, items: list[pytest.Item]) -> Iterator[None]:
    """Let each worker begin with long tests. If one of them started last, all other workers would wait for it."""
    yield
    if hasattr(config, "workerinput"):
        items.sort(key=lambda item: not item.get_closest_marker("long"))
        shares = long_first_shares(items, _is_long, config.workerinput["workercount"])
        items[:] = [item for share in shares for item in share]


def _is_long(item: pytest.Function) -> bool:
    if grade := grading_info_of(item.function):
        return bool(grade.long or grade.episodes)
    return bool(item.get_closest_marker("long"))


def pytest_configure(config: pytest.Config) -> None:
    """Undo settings that the tests and their child processes would inherit from the shell.

    Some variables force colours even without a terminal, and those of a GitHub workflow are for the workflow's own
    steps. If pytest runs in the background or under nohup, it also ignores some signals that the tests need.
    """
    gc.set_threshold(10_000)  # with the default of 700, tests that parse files spend much time in collections
    for name in list(os.environ):
        if name in INHERITED_VARIABLES or name.startswith("GITHUB_"):
            del os.environ[name]
    os.environ[STRICT_VARIABLE] = "1"  # an error in the explanation of a failure must fail our tests
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)
    if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN:
        signal.signal(signal.SIGHUP, signal.SIG_DFL)
    with suppress(ModuleNotFoundError):  # the graded tests need none of the tools that `lab check` installs
        from hypothesis import HealthCheck, settings

        # On a busy machine, a single example of Hypothesis can take very long.
        patient = settings(deadline=None, suppress_health_check=[HealthCheck.too_slow])
        examples = 40 if config.getoption("quick") else 500
        settings.register_profile("any machine", patient, derandomize=True, max_examples=examples)
        settings.load_profile("any machine")
    if config.option.collectonly:  # no test runs, so syrupy would report all snapshots as unused, and fail
        config.option.disable_unused_snapshots = True
    config.addinivalue_line("markers", "command(*names): the quick check's test of these commands, from end to end")
    config.addinivalue_line("markers", "long: takes a minute or more with `lab check --full`, so it starts first")
    config.addinivalue_line("markers", "needs(*programs): is skipped without these programs, or fails in CI")
    config.addinivalue_line("markers", "sampled: only the first case runs without `lab check --full`")
    config.addinivalue_line("markers", "slow: starts programs or takes long, so only `lab check --full` runs it")
    config.addinivalue_line(
        "markers", "simulated(package): run a coroutine test in the simulation, with servers of this package"
    )


@pytest.fixture(scope="session", autouse=True)
def _separate_temporary_root(tmp_path_factory: pytest.TempPathFactory) -> None:
    """Keep a pytest that a test starts from deleting the files of earlier runs, which can take minutes."""
    os.environ["PYTEST_DEBUG_TEMPROOT"] = str(tmp_path_factory.mktemp("nested"))


@pytest.fixture
def effort(pytestconfig: pytest.Config) -> int:
    """The factor for the number of cases in a random or exhaustive search."""
    return 1 if pytestconfig.getoption("quick") else 3


@pytest.fixture(scope="session")
def _fork_server() -> Iterator[ForkServer]:
    with closing(ForkServer()) as server:
        yield server


@pytest.fixture(autouse=True)
def _forked_workers(request: pytest.FixtureRequest) -> Iterator[None]:
    """Start the simulation's workers quickly. Graded tests run as they do for students."""
    with pytest.MonkeyPatch.context() as patch:
        if "new_workers" not in request.fixturenames and not grading_info_of(request.function):
            patch.setattr(worker_pool, "subprocess", request.getfixturevalue("_fork_server"))
        yield


@pytest.fixture
def new_workers() -> None:
    """Let each worker of the simulation be a new Python, and a child of this process."""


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
