"""The options of `lab test`. Each is declared once, as a field of `TestOptions`.

The options of the `lab` command and of pytest are made from these fields. `TestOptions.words` turns them back into a
command line: for the replay of a failure, for `--watch`, and for grading. So to add an option, add a field.
"""
# ruff: noqa: RUF009  # `_option` makes a dataclass field

import math
import os
import re
import sys
from collections.abc import Callable
from dataclasses import dataclass, field, fields
from pathlib import Path
from typing import Any, Final, Literal

import click

from labs.cluster.episodes import Episode
from labs.cluster.programs import is_program
from labs.course import Course, inherited_course
from labs.course.submission import default_submission
from labs.scoring.pass_rate import POLICIES, Policy
from labs.support import paths
from labs.support.exit_status import BadUsage

DEFAULT_SUBMISSION: Final = default_submission()
"""The submission that is tested by default. None means the reference solution."""
DEFAULT_SEEDS: Final = 20
"""Without `--seeds`, each test is simulated with at most this many seeds."""


class _PositiveFloat(click.FloatRange):
    """A finite number above 0."""

    name = "number"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        factor = super().convert(value, param, ctx)
        if not math.isfinite(factor):
            self.fail(f"{value} is not a number above 0.", param, ctx)
        return factor


class _Duration(click.ParamType[float]):
    """A time in seconds, minutes or hours, such as 90, 90s, 5m or 2h. Its value is in seconds."""

    name = "time"
    SECONDS: Final = {"": 1, "s": 1, "m": 60, "h": 3600}

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> float:
        match = re.fullmatch(r"(?P<number>\d+(?:\.\d+)?)(?P<unit>[smh]?)", value)
        if not match or float(match["number"]) == 0:
            self.fail(f"{value!r} is not a time above 0. Write for example 90s, 5m or 2h.", param, ctx)
        return float(match["number"]) * self.SECONDS[match["unit"]]


class _EpisodeName(click.types.StringParamType):
    """The name of an episode of a sweep, or of a program of a generated scenario."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        if is_program(value):
            return value
        try:
            return Episode.named(value).name
        except ValueError as error:
            self.fail(str(error), param, ctx)


def lab_names(reference: str | None) -> tuple[str, ...]:
    """Return the names of the labs in a value of `--reference`, where commas separate them."""
    if not reference:
        return ()
    return tuple(name for name in reference.split(",") if name)


def _joined(context: click.Context, option: click.Parameter, values: tuple[str, ...]) -> str | None:
    """Return the labs of all `--reference` options as one value, or None if there is no such option."""
    if not values:
        return None
    names = set(lab_names(",".join(values)))
    return ",".join(sorted(names))


class _BaseLabs(click.types.StringParamType):
    """The value of `--reference`: names of labs, separated by commas. Another lab must build on each of them.

    An optional part stands for its lab, so that staff can use the same options as for `lab handout`.
    """

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        known = inherited_course().known
        bases = {known[name].package: name for lab in known.values() for name in lab.builds_on if name in known}
        meant = {lab.name: bases[lab.package] for lab in known.values() if lab.package in bases}
        choice = click.Choice(sorted(bases.values()))
        return ",".join(choice.convert(meant.get(name, name), param, ctx) for name in lab_names(value))


class TypedPath(click.Path):
    """A path that the user has typed. It becomes a `Path` in the system's spelling."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        return paths.true_spelling(Path(os.fsdecode(super().convert(value, param, ctx))))


FOLDER: Final = TypedPath()
NEW_FILE: Final = TypedPath(dir_okay=False, writable=True)
TIMEOUT_FACTOR: Final = _PositiveFloat(min=0, min_open=True)
DURATION: Final = _Duration()
POSITIVE_INT: Final = click.IntRange(min=1)


def _option(*names: str, default: Any = None, **settings: Any) -> Any:
    """Declare a field together with its option. Names and settings are passed to `click.option`."""
    return field(default=default, metadata={"option": click.option(*names, default=default, **settings)})


@dataclass(frozen=True, slots=True)
class TestOptions:
    """The options of `lab test`."""

    targets: tuple[str, ...] = ()
    """Labs, suites, or files of graded tests. If empty, all labs are tested, or all labs in the submission."""
    course: Course = field(kw_only=True)
    keyword: str | None = _option(
        "-k",
        "keyword",
        metavar="EXPR",
        help="Only these tests: a title, a part of a name or title, or several with and, or, not.",
    )
    original: bool = _option("--original", default=False, is_flag=True, help="Only the original course's own tests.")
    first: bool = _option("-x", "first", default=False, is_flag=True, help="Stop after the first test that fails.")
    table: bool = _option(
        "--table", "-v", "table", default=False, is_flag=True, help="Show all tests, and a failure's details and hint."
    )
    show_output: bool = _option(
        "--show-output", "-s", "show_output", default=False, is_flag=True, help="Show what the servers print and log."
    )
    coverage: bool = _option(
        "--coverage", default=False, is_flag=True, help="Show the lines of the solution that no simulated test reached."
    )
    world: Literal["process", "sim", "both"] = _option(
        "--world",
        default="process",
        type=click.Choice(["process", "sim", "both"]),
        show_default=True,
        help="Real processes, the simulation with virtual time, or both.",
    )
    seeds: int | None = _option(
        "--seeds",
        type=POSITIVE_INT,
        metavar="N",
        help=f"Simulate each test with N seeds, or until one fails.  [default: 1 to {DEFAULT_SEEDS}, as time allows]",
    )
    seed: int | None = _option("--seed", type=int, metavar="K", help="The first seed. Without --seeds, the only one.")
    episode: str | None = _option(
        "--episode",
        type=_EpisodeName(),
        metavar="NAME",
        help="Run a test with only this fault, or this generated program. Copy NAME from a failure's command.",
    )
    repeat: int | None = _option(
        "--repeat", type=POSITIVE_INT, metavar="N", help="Run each test N times in real processes.  [default: 1]"
    )
    until_confident: bool = _option(
        "--until-confident",
        default=False,
        is_flag=True,
        help="Repeat each test in real processes until it is clear whether it passes reliably.",
    )
    policy: Policy = _option(
        "--policy",
        default="all",
        type=click.Choice(POLICIES),
        show_default=True,
        help="Which runs in real processes must pass for the points. Weighted: each run that passes gives its share.",
    )
    workers: int | None = _option(
        "-n",
        "workers",
        type=click.IntRange(min=0),
        metavar="WORKERS",
        help="Tests to run in parallel. 0: one after the other, in this process.  [default: more while cores are idle]",
    )
    submission: Path | None = _option(
        "--submission",
        default=DEFAULT_SUBMISSION,
        type=FOLDER,
        metavar="DIR",
        help=f"Use the lab packages in DIR, or in an archive.  "
        f"[default: {DEFAULT_SUBMISSION or 'the reference solution'}]",
    )
    json: Path | None = _option("--json", "json", type=NEW_FILE, metavar="FILE", help="Write the results as JSON.")
    junit: Path | None = _option("--junit", type=NEW_FILE, metavar="FILE", help="Write the results as JUnit XML.")
    out: Path | None = _option("--out", type=FOLDER, metavar="DIR", help="The run's folder.  [default: runs/TIME-ID]")
    record: bool | None = _option(
        "--trace/--no-trace",
        "record",
        metavar="yes|no",
        help="Record every message between real processes, or never do. By default, a test that failed runs once more"
        " to record them, unless it hung.",
    )
    patience: float = _option(
        "--patience",
        default=1.0,
        type=TIMEOUT_FACTOR,
        metavar="F",
        help="Multiply all time limits by F, for a slow machine.",
    )
    sandbox: bool = _option(
        "--sandbox", default=False, is_flag=True, help="Give the servers only the access they need."
    )
    limits: str | None = _option(
        "--limits",
        metavar="NAME=SIZE,...",
        help="Limits for servers in the sandbox, such as memory=1GiB,processes=100. Also files, disk, output.",
    )
    race: bool = _option(
        "--race",
        default=False,
        is_flag=True,
        help="Build a solution in Go with the race detector. A race fails the test.",
    )
    builds: Path | None = _option("--builds", type=FOLDER, metavar="DIR", hidden=True)
    """The folder for builds. In grading, each submission has its own."""
    is_grading: bool = _option("--grading", "is_grading", default=False, is_flag=True, hidden=True)
    """Whether `lab grade` has started this run."""
    watched: bool = _option("--watched", default=False, is_flag=True, hidden=True)
    """Whether `--watch` has started this run, and either hides it or offers keys in place of its commands."""
    run_name: str | None = _option("--run-name", metavar="NAME", hidden=True)
    """The name of the run's folder in `runs`. `--watch` chooses it, so that it knows which folder is its own."""
    since: Path | None = _option("--since", type=NEW_FILE, metavar="FILE", hidden=True)
    """A copy of the record, to compare the results with. Under `--watch`, it is from before the latest save."""
    reference: str | None = _option(
        "--reference",
        type=_BaseLabs(),
        multiple=True,
        callback=_joined,
        metavar="LAB",
        help="Let a submission without this lab build on its reference solution, and read it. Repeat it for more labs.",
    )

    @property
    def worlds(self) -> tuple[Literal["process", "sim"], ...]:
        """The worlds in which each test runs."""
        return ("process", "sim") if self.world == "both" else (self.world,)

    @property
    def lends(self) -> tuple[str, ...] | None:
        """The labs whose reference solutions the submission may build on.

        None means all, which is the default without the sandbox. With `--reference ""`, there are none. A handout has
        only the solutions that its course gives, so there the sandbox gets them all, too.
        """
        if self.reference is None and self.sandbox and paths.is_handout():
            return tuple(self.course.known)
        return None if self.reference is None and not self.sandbox else lab_names(self.reference)

    @property
    def sim_workers(self) -> int:
        """The number of processes that share the runs of `--world sim`."""
        from labs.machine import available_resources  # other commands need not import it

        if self.workers is not None:
            return max(1, self.workers)
        return max(1, min(int(available_resources.cores()), available_resources.max_parallel_tests(per_core=1)))

    @property
    def seeds_by_time(self) -> bool:
        """Whether the user has chosen no seeds. Then each test gets as many as time allows (see `seed_budget`)."""
        return self.seeds is None and self.seed is None

    def seeds_from(self, repeat: int = 0) -> range:
        """Return the seeds of each test. Every repeat starts one seed later, so that the repeats differ."""
        if self.seed is None:
            first, count = 1, self.seeds or DEFAULT_SEEDS
        else:
            first, count = self.seed, self.seeds or 1
        return range(first + repeat, first + repeat + count)

    def words(self, *names: str) -> list[str]:
        """Write these options as arguments of `lab test`: all of them, or only those with the given names."""
        words = [] if names else [*self.targets]
        for name in names or OPTIONS:
            option, value = OPTIONS[name], getattr(self, name)
            if isinstance(value, bool):
                flags = option.opts if value else option.secondary_opts  # most flags have no spelling for False
                if flags:
                    words.append(flags[0])
            elif value not in (None, option.default):
                words += [option.opts[0], str(value)]
        return words

    def check(self) -> None:
        """Raise `BadUsage` if an option would have no effect."""
        if sys.flags.optimize:
            raise BadUsage("with -O or PYTHONOPTIMIZE, Python skips the checks of the tests. Leave that out")
        if self.world == "process" and self.seeds is not None:
            raise BadUsage("--seeds is for the simulation (--world sim or both); in real processes use --repeat N")
        if self.world == "process" and self.coverage:
            raise BadUsage("--coverage is for the simulation: add --world sim")
        if self.sandbox and self.world != "process":
            raise BadUsage("--sandbox works only with real processes: use --world process")
        if self.race and self.sandbox:
            raise BadUsage("the race detector needs more memory than the sandbox gives: leave out --sandbox")
        if self.limits is not None and not self.sandbox:
            raise BadUsage("--limits works only in the sandbox: add --sandbox")
        if self.reference is not None and self.world != "process":
            raise BadUsage(
                "--reference is for real processes. In the simulation, every lab can build on our solutions."
            )
        if self.repeat is not None and self.until_confident:
            raise BadUsage("choose either --repeat N or --until-confident")
        if self.world != "sim":
            return
        if self.race:
            raise BadUsage("the race detector needs real processes: use --race with --world process")
        if self.repeat is not None:
            raise BadUsage("--repeat is for real processes: the simulation is deterministic, so use --seeds N")
        if self.until_confident:
            raise BadUsage("--until-confident is for real processes: in the simulation use --seeds N")
        if self.policy != "all":
            raise BadUsage("--policy is for real processes: in the simulation every seed that fails shows a mistake")
        if self.record is not None:
            raise BadUsage("--trace and --no-trace are for real processes: the simulation always sees every message")


_OPTION_DECORATORS: Final = {each.name: each.metadata["option"] for each in fields(TestOptions) if each.metadata}
"""The `click.option` decorator of each field that has one, by the name of the field."""


def with_options[C: Callable[..., Any]](*names: str) -> Callable[[C], C]:
    """Return a decorator that adds options of `lab test` to a command. Without names, it adds all options."""

    def decorate(command: C) -> C:
        for name in reversed(names or tuple(_OPTION_DECORATORS)):
            command = _OPTION_DECORATORS[name](command)
        return command

    return decorate


def _option_objects() -> dict[str, click.Option]:
    """Apply all decorators to a command that does nothing, and return the `click.Option` objects that they make."""
    function = with_options()(lambda: None)
    command = click.command("test")(function)
    return {str(option.name): option for option in command.params if isinstance(option, click.Option)}


OPTIONS: Final = _option_objects()
"""The options, by the names of their fields."""
