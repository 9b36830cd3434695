"""`lab mutants`: make small changes to a solution, and check that a graded test notices each of them."""

import os
import random
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, wait
from functools import cache
from itertools import islice, repeat
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

import msgspec
from rich.progress import track

from labs.catalogue import selection
from labs.catalogue.graded_item import GradedItem
from labs.course import inherited_course
from labs.course.mistakes import Mistake, changed_files, load
from labs.mistakes.detection_rates import worker_pool
from labs.mistakes.mutant_trials import MutantJob, MutantVerdict, first_failure, observe
from labs.mistakes.mutated_solution import Solution, short_hash
from labs.mistakes.mutations import Mutant, mutants
from labs.support import jsonlines, shell_words
from labs.support.exit_status import EXIT_FAILED, EXIT_PASSED, BadUsage
from labs.support.paths import command, root

ACCEPTED: Final = root() / "tests/mutants/accepted.txt"
"""The changes of our reference solutions that no test has to notice."""
_ENTRY: Final = re.compile(r"^(\S+?)(?::\d+)?\n- (.+)\n\+ (.+)\n(.+)$", re.MULTILINE)


class MutantsOptions(NamedTuple):
    """The options of `lab mutants`."""

    targets: Sequence[str]
    is_planted: bool
    seeds: int
    workers: int
    sample: int | None
    results: Path
    exit_zero: bool
    submission: Path | None = None


class MutantResult(msgspec.Struct):
    """A line of the file of results."""

    file: str
    line: int
    before: str
    after: str
    seeds: int
    verdict: MutantVerdict
    solution: str = ""
    """See `Solution.digest`."""


def accepted() -> dict[tuple[str, str, str], str]:
    """Return the reasons in `accepted.txt`. The keys are the file, the old line and the new line."""
    return {(file, before, after): why for file, before, after, why in _ENTRY.findall(ACCEPTED.read_text())}


def select(solution: Solution, targets: Sequence[str]) -> list[Mutant]:
    """Return the changes to these labs, services or files, by default to all. Raises `BadUsage`."""
    names = solution.files()
    known = {name: {name, *Path(name).parts[:2], name.partition("_")[0]} for name in names}
    for target in targets:
        if not any(target in each for each in known.values()):
            raise BadUsage(f"there is no lab, service or file {target!r}.")
    chosen = [name for name in names if not targets or known[name] & {*targets}]
    found = []
    for name in chosen:
        try:
            found += mutants(name, (solution.folder / name).read_bytes())
        except (SyntaxError, ValueError) as error:
            raise BadUsage(f"Python cannot read {solution.folder / name}: {error}") from None
    return found


@cache
def lab_items(package: str) -> list[GradedItem]:
    """Return the graded tests of a lab, and of those of labs 1 to 3 that build on it."""
    course = inherited_course()
    users = [lab for lab in course.labs if package in (lab.package, *course.borrows(lab.package))]
    return selection.select(course, [lab.name for lab in users if lab.package.startswith("lab")])


def items_for(solution: Solution, file: str) -> list[GradedItem]:
    """Return the tests of a file's service and of those above it. Only the reference gets the tests of later labs."""
    package, service, *_ = Path(file).parts
    suites = [suite.name for suite in inherited_course().main_suites if suite.package == package]
    below = suites[: suites.index(service)] if service in suites else []
    items = [item for item in lab_items(package) if item.suite.name not in below]
    return [item for item in items if item.suite.name in suites] if solution.submission else items


def save_survivor(solution: Solution, changed: Mapping[str, str], results: Path) -> str:
    """Write a changed solution beside the file of results. Return the command that searches it for a failure."""
    package, service, *_ = Path(next(iter(changed))).parts
    lab = next(lab for lab in solution.labs if lab.package == package)
    target = service if any(suite.name == service for suite in lab.suites) else lab.name
    folder = results.parent / f"{results.stem}-survivors" / f"{target}-{short_hash((solution.digest, changed))}"
    solution.write(changed, folder)
    return f"{command()} test {target} --submission {shell_words.quote(str(folder))} --world sim --for 2m"


def try_all[Label](
    jobs: Iterable[tuple[Label, MutantJob]], seeds: int, workers: int
) -> Iterator[tuple[Label, MutantVerdict]]:
    """Run the jobs in a pool. Yield the label of each job with its verdict, as soon as that is known."""
    waiting = iter(jobs)
    running: dict[Future[MutantVerdict], Label] = {}
    with TemporaryDirectory(prefix="lab-mutants-") as folder, worker_pool(workers, Path(folder)) as pool:
        while True:
            for label, job in islice(waiting, workers - len(running)):
                running[pool.submit(first_failure, job, seeds, Path(folder))] = label
            if not running:
                return
            for done in wait(running, return_when=FIRST_COMPLETED).done:
                yield running.pop(done), done.result()


def trials(
    solution: Solution, chosen: Sequence[Mutant], seeds: int, workers: int, noticed: Counter[tuple[str, str]]
) -> Iterator[tuple[Mutant, MutantJob]]:
    """Choose the tests for each change. Begin with fast ones, and with those that noticed other changes of its file."""
    if not chosen:
        return
    keys = sorted({item.key for file in {each.file for each in chosen} for item in items_for(solution, file)})
    with worker_pool(workers, root()) as pool:
        runs = pool.map(observe, repeat(solution), keys, repeat(seeds))
        baselines = dict(zip(keys, track(runs, "the unchanged solution", len(keys)), strict=True))
    for mutant in chosen:
        package = Path(mutant.file).parts[0]
        place = (str(solution.folder / mutant.file), mutant.function)
        keys = [item.key for item in items_for(solution, mutant.file)]
        reaching = [key for key in keys if place in (baselines[key].functions or [place])] if mutant.function else keys
        reaching.sort(key=lambda key: baselines[key].seconds / (1 + noticed[mutant.file, key]))
        tests = {key: baselines[key].digests for key in reaching}
        yield mutant, MutantJob(solution, {mutant.file: mutant.source}, package, tests)


def measure(solution: Solution, chosen: Sequence[Mutant], seeds: int, workers: int, file: Path) -> bool:
    """Try all changes whose results are not known yet. Print those that no test notices. Return whether any exist."""
    file.parent.mkdir(parents=True, exist_ok=True)
    reasons = {} if solution.submission else accepted()
    results = [each for each in jsonlines.read(file, MutantResult) if each.solution == solution.digest]
    known = {(each.file, each.line, each.before, each.after): each for each in results}
    counts = Counter(noticed=0, survived=0, accepted=0)
    noticed: Counter[tuple[str, str]] = Counter()

    def count(mutant: Mutant, verdict: MutantVerdict) -> None:
        counts["noticed" if verdict.test else "survived"] += 1
        noticed[mutant.file, verdict.test] += 1
        if not verdict.test:
            search = save_survivor(solution, {mutant.file: mutant.source}, file)
            print(f"{mutant}\n{search}", end="\n\n", flush=True)
        elif verdict.message.startswith("BROKEN (crash)"):
            print(f"{mutant}\n{verdict.test} {verdict.message}", end="\n\n", flush=True)

    waiting = []
    for mutant in chosen:
        result = known.get(mutant[:4])
        if (mutant.file, mutant.before, mutant.after) in reasons:
            counts["accepted"] += 1
        elif result is not None and (result.verdict.test or result.seeds >= seeds):
            count(mutant, result.verdict)
        else:
            waiting.append(mutant)
    for mutant, verdict in try_all(trials(solution, waiting, seeds, workers, noticed), seeds, workers):
        jsonlines.append(file, MutantResult(*mutant[:4], seeds, verdict, solution.digest))
        count(mutant, verdict)
    print(", ".join(f"{number} {what}" for what, number in counts.items()))
    return counts["survived"] > 0


def changes_of(solution: Solution, mistake: Mistake) -> dict[str, str]:
    """Return the new text of each file that a mistake changes. Raises `ValueError` or `OSError` if it does not fit."""
    for lab in solution.labs:
        package = solution.folder / lab.package
        if (package / mistake.suite).exists():
            texts = changed_files(mistake, package)
            return {str(file.relative_to(solution.folder)): text for file, text in texts.items()}
    raise ValueError(f"the solution has no {mistake.suite}")


def planted(solution: Solution, mistakes: Sequence[Mistake]) -> Iterator[tuple[Mistake, MutantJob]]:
    """Try mistakes with the tests of their own lab. The tests that should notice them come first."""
    for mistake in mistakes:
        try:
            changed = changes_of(solution, mistake)
        except (ValueError, OSError) as error:
            print(f"NOT PLANTED  {mistake.name}: {error}", flush=True)
            continue
        package = Path(next(iter(changed))).parts[0]
        items = [item for file in changed for item in items_for(solution, file) if item.suite.package == package]
        items.sort(key=lambda item: (item.name not in mistake.caught_by, item.suite.name != mistake.suite))
        yield mistake, MutantJob(solution, changed, package, {item.key: [] for item in items})


def measure_planted(solution: Solution, tables: Sequence[str], seeds: int, workers: int, results: Path) -> bool:
    """Try the mistakes of these tables, and print each result. Return whether any mistake was not noticed."""
    survived = 0
    mistakes = [mistake for table in tables for mistake in load(Path(table))]
    for mistake, verdict in try_all(planted(solution, mistakes), seeds, workers):
        status = "noticed" if verdict.test else "SURVIVED"
        if verdict.message.startswith("BROKEN"):
            status = "BROKEN"
        print(f"{status:8} {verdict.seconds:6.1f} s  {mistake.suite}: {mistake.name}", flush=True)
        if verdict.test:
            print(f"    by {verdict.test} with seed {verdict.seed}: {verdict.message}", flush=True)
        else:
            print(f"    {save_survivor(solution, changes_of(solution, mistake), results)}", flush=True)
            survived += 1
    print(f"{survived} survived")
    return survived > 0


def run(options: MutantsOptions) -> int:
    """Run the command, and return its exit status. Raises `BadUsage`."""
    if not ACCEPTED.is_file():
        raise BadUsage("lab mutants needs a checkout of the project. Run ./lab mutants there.")
    if options.seeds < 1 or options.workers < 1 or (options.sample or 0) < 0:
        raise BadUsage("--seeds and --workers must be at least 1, and --sample cannot be negative")
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # or hundreds of processes would each compile the project
    solution = Solution.find(inherited_course(), options.submission)
    if solution.submission and options.results.resolve().is_relative_to(solution.submission):
        raise BadUsage(f"{options.results} is inside the submission, which gets copied. Choose other --results.")
    if options.is_planted:
        has_survivors = measure_planted(solution, options.targets, options.seeds, options.workers, options.results)
    else:
        chosen = select(solution, options.targets)
        if options.sample is not None:
            chosen = sorted(random.Random(1).sample(chosen, min(options.sample, len(chosen))))
        has_survivors = measure(solution, chosen, options.seeds, options.workers, options.results)
    return EXIT_FAILED if has_survivors and not options.exit_zero else EXIT_PASSED
