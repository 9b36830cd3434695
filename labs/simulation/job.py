"""What a simulation has to run."""

from typing import Final

import msgspec

from labs.cluster.choices import Choice
from labs.cluster.outcome import BusySince
from labs.go.simulated_program import GoProgram
from labs.traces.events import Header

VIRTUAL_TIMEOUT: Final = 1000.0
"""The default limit for the virtual time of a run, in seconds."""
MIN_SEEDS_FOR_REPEAT_CHECK: Final = 10
"""If a test runs with at least this many seeds, the first seed runs twice, to check that both runs are the same."""


class SimJob(msgspec.Struct):
    """A test, the lab to run it on, and the seeds. `labs.runner.sim_jobs` makes the job of a graded test."""

    package: str
    file: str = ""
    """The file with the test."""
    test: str = ""
    """The name of the test function."""
    seeds: list[int] = []
    path: list[str] = []
    """Folders at the front of the module path.

    All jobs of a worker must have the same folders, because imported modules stay in the process.
    """
    patience: float = 1.0
    """The time limits of the test are multiplied by this."""
    limit: float = VIRTUAL_TIMEOUT
    """The limit for the virtual time of each run, in seconds."""
    max_steps: int | None = None
    """A run with more steps of the event loop is stopped, and has the status `error`. None means no limit."""
    folder: str | None = None
    """The folder for the traces of failed seeds, as `<seed>/trace.jsonl`. If it is None, no traces are saved."""
    header: Header | None = None
    """The header of these traces."""
    histories: list[int] = []
    """The outcomes of these seeds include the history of the run, even if it passed."""
    max_history_bytes: int | None = None
    """The history of a passed run is left out if it has more than about this many bytes, even for `histories`."""
    digests: bool = True
    """Whether every outcome needs a digest. A run with a trace always has one. A run without one is faster."""
    first_twice: bool = False
    """Whether to run the first seed twice, to check that both runs are the same."""
    failed_twice: bool = True
    """Whether to run each seed that fails twice, for the same check. Only the second run saves a trace."""
    record_choices: bool = False
    """Whether the outcomes include the random choices. With a schedule, they always do."""
    record_origins: bool = False
    """Whether to remember where each coroutine was made. That is slow, but shows the line of a forgotten `await`."""
    schedule: list[Choice] | None = None
    """The random choices of the run to replay. A choice that is not listed gets its simplest outcome.

    Without a schedule, the run makes new random choices.
    """
    by_method: bool = False
    """Whether the choices of the schedule follow their methods if other messages come or go. See `Choice.key`."""
    until_failure: bool = False
    """Whether to leave out the seeds after the first one that fails."""
    terminal: str | None = None
    """The terminal device for the prompt of `breakpoint()`.

    With "", a breakpoint is an error. With None, breakpoints are skipped.
    """
    note_output: bool = False
    """Whether the outcomes include all that the servers wrote."""
    coverage: list[str] = []
    """To measure coverage: the run's folder, and then the folders with the code."""
    episode: str = ""
    """If the test is a sweep, the only episode to run. By default, each seed runs its share of the episodes.

    If it is a generated scenario, the program to play. By default, each seed draws one.
    """
    go: GoProgram | None = None
    """The servers, if they are written in Go."""
    stop_at: BusySince | None = None
    """What an earlier run with the same seed has found. This run ends there, and names the server's loop."""
    trace_at_once: bool = False
    """Whether to run each seed only once, with a trace, because it is known to fail."""
