"""Compare the result of each test with its last one, for the same submission, course, world and settings.

Each run in `runs` saves its verdicts together with those that it has inherited. So a run of one stage does not forget
the others. A run with `--out` takes no part: its output must not depend on earlier runs.
"""

import hashlib
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final, Literal, NamedTuple, get_args

import msgspec

from labs.runner.options import TestOptions
from labs.scoring.failure_headlines import headline
from labs.scoring.results import Attempt, by_test
from labs.support.paths import runs_folder
from labs.support.text import shown_part

VerdictChange = Literal["fixed", "newly failing", "failing differently", "failing with a new seed"]
_UNWRITTEN: Final = "unwritten"


class LastVerdict(NamedTuple):
    """How a test ended in one world."""

    failure: str
    """A text that is equal for runs that fail in the same way. Empty if the test passed."""
    first_seed: int = 0
    last_seed: int = 0
    """The seeds that passed, or the one that failed. Both are 0 in real processes, where a seed repeats nothing."""

    def covers(self, other: "LastVerdict") -> bool:
        """Whether this verdict is about all seeds of the other one."""
        return self.first_seed <= other.first_seed and other.last_seed <= self.last_seed


def key(test: str, world: str) -> str:
    """Return the key of a test's verdict, given the id of the test."""
    return f"{test}[{world}]"


def load(options: TestOptions) -> dict[str, LastVerdict]:
    """Return the last verdicts of all runs that can be compared with this one."""
    if options.out:
        return {}
    try:
        newest = max(runs_folder().glob(f"[0-9]*/{_file_name(options)}"), key=lambda file: file.stat().st_mtime)
        return msgspec.json.decode(newest.read_bytes(), type=dict[str, LastVerdict])
    except (OSError, ValueError, msgspec.MsgspecError):  # there is no such run, or it has just been deleted
        return {}


def record(options: TestOptions, attempts: Iterable[Attempt], folder: Path) -> str:
    """Save the verdicts of a run in its folder. Return a sentence about what has changed, or ""."""
    if options.out:
        return ""
    verdicts = load(options)
    titles: dict[VerdictChange, list[str]] = {each: [] for each in get_args(VerdictChange)}
    has_old_failure = False
    for repeats in by_test(attempt for attempt in attempts if _has_verdict(attempt)):
        attempt = next((each for each in repeats if each.failure), repeats[0])
        name = key(attempt.item_id, attempt.world)
        old, new = verdicts.get(name), _verdict(attempt, options.seeds_from()[0])
        if old and old.failure and not new.failure and not new.covers(old):
            if not includes_failed_seed(options, old):
                continue
            new = new._replace(last_seed=new.last_seed - 1)  # one of its runs had the seed that failed
        verdicts[name] = new
        if old is None or (old.failure == _UNWRITTEN and new.failure):
            continue  # this is the first real result, or there is none yet
        if difference := compare(old, new):
            titles[difference].append(attempt.title)
        elif old.failure:
            has_old_failure = True
    with suppress(OSError):  # for example, the disk is full. The results are still shown
        (folder / _file_name(options)).write_bytes(msgspec.json.encode(verdicts))
    return _sentence(titles) or ("Since the last run: nothing fixed, nothing newly failing." if has_old_failure else "")


def includes_failed_seed(options: TestOptions, failed: LastVerdict) -> bool:
    """Whether a simulation with these options has the seed that failed. It is added unless the user chooses seeds."""
    return failed.last_seed > 0 if options.seeds_by_time else failed.last_seed in options.seeds_from()


def _has_verdict(attempt: Attempt) -> bool:
    could_not_run = attempt.failure and attempt.failure.cause in ("not loaded", "not built")
    return attempt.status not in ("skipped", "inconclusive") and not could_not_run


def compare(old: LastVerdict, new: LastVerdict) -> VerdictChange | None:
    """Say how a test's verdict has changed."""
    if old.failure == new.failure:
        return None
    if not new.failure:
        return "fixed"
    if old.failure:
        return "failing differently"
    return "newly failing" if old.covers(new) else "failing with a new seed"


def _sentence(titles: Mapping[VerdictChange, list[str]]) -> str:
    counts = ", ".join(f"{len(tests)} {difference}" for difference, tests in titles.items() if tests)
    lines = [f"Since the last run: {counts}."] if counts else []
    for difference in ("fixed", "newly failing"):
        names = "; ".join(titles[difference])
        if names:
            lines.append(f"  {difference}: {names}")
    return "\n".join(lines)


def _verdict(attempt: Attempt, first_seed: int) -> LastVerdict:
    failure = attempt.failure
    if failure is None:
        return LastVerdict("", first_seed, first_seed + attempt.runs - 1) if attempt.world == "sim" else LastVerdict("")
    if failure.finding.unwritten:
        way = _UNWRITTEN
    else:
        way = failure.finding.signature_across_edits(failure.where, shown_part(headline(failure.message)))
    return LastVerdict(way, failure.seed, failure.seed) if attempt.world == "sim" else LastVerdict(way)


def _file_name(options: TestOptions) -> str:
    submission = options.submission.resolve() if options.submission else None
    settings = options.words("patience", "episode", "sandbox", "limits", "race", "reference")
    digest = hashlib.sha256(ascii([submission, options.course.file, settings]).encode()).hexdigest()
    return f".verdicts-{digest[:16]}.json"
