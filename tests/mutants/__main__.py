"""Make small changes to the reference solution, and check that a graded test notices each of them.

\b
lab mutants lab1                  all changes of a lab, by the rules in mutations.py
lab mutants paxos --sample 50     some changes of a service
lab mutants --planted TABLE.py    mistakes from a table like those of the labs

The tests run in the simulation. All results are added to a file, and the same command continues an interrupted run.
Changes that no test has to notice are listed in accepted.txt, each with its reason.
"""

import random
import re
import sys
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, wait
from functools import cache
from itertools import islice, repeat
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import click
import msgspec
from rich.progress import track

from labs.course import inherited_course
from labs.course.mistakes import Edit, Mistake, changed_files, load
from labs.mistakes.measuring import worker_pool
from labs.runner import selection
from labs.runner.graded_item import GradedItem
from labs.support import jsonlines
from labs.support.paths import root
from tests.mutants.mutations import Mutant, mutants
from tests.mutants.trials import Verdict, first_failure, observe

ACCEPTED: Final = Path(__file__).with_name("accepted.txt")
_ENTRY: Final = re.compile(r"^(\S+?)(?::\d+)?\n- (.+)\n\+ (.+)\n(.+)$", re.MULTILINE)


class Result(msgspec.Struct):
    """A line of the file of results."""

    file: str
    line: int
    before: str
    after: str
    seeds: int
    verdict: Verdict


def accepted() -> dict[tuple[str, str, str], str]:
    """Return the reasons in `accepted.txt`. The keys are the file, the old line and the new line."""
    return {(file, before, after): why for file, before, after, why in _ENTRY.findall(ACCEPTED.read_text())}


def select(targets: Sequence[str]) -> list[Mutant]:
    """Return the changes to these labs, services or files, by default to all. Raises `click.BadParameter`."""
    names = {str(file.relative_to(root())): file for file in sorted(root().glob("lab?_*/*/*.py"))}
    known = {name: {name, *Path(name).parts[:2], name[: len("lab1")]} for name in names}
    for target in targets:
        if not any(target in each for each in known.values()):
            raise click.BadParameter(f"There is no lab, service or file {target!r}.")
    chosen = [name for name in names if not targets or known[name] & {*targets}]
    return [mutant for name in chosen for mutant in mutants(name, names[name].read_bytes())]


@cache
def lab_items(package: str) -> list[GradedItem]:
    """Return the graded tests of a lab, and of those of labs 1 to 3 that build on it."""
    course = inherited_course()
    users = [lab for lab in course.labs if package in (lab.package, *course.borrows(lab.package))]
    return selection.select(course, [lab.name for lab in users if lab.package.startswith("lab")])


def try_all(trials: Iterable[tuple], seeds: int, workers: int) -> Iterator[tuple]:
    """Each trial is a label, a mistake, a package and tests. Yield each label with its verdict when it is known."""
    waiting, running = iter(trials), {}
    with TemporaryDirectory(prefix="lab-mutants-") as folder, worker_pool(workers, Path(folder)) as pool:
        while True:
            for label, *trial in islice(waiting, workers - len(running)):
                running[pool.submit(first_failure, *trial, seeds, Path(folder))] = label
            if not running:
                return
            for done in wait(running, return_when=FIRST_COMPLETED).done:
                yield running.pop(done), done.result()


def trials(chosen: Sequence[Mutant], seeds: int, workers: int, noticed: Counter[tuple[str, str]]) -> Iterator[tuple]:
    """Choose the tests for each change. Begin with fast ones, and with those that noticed other changes of its file."""
    if not chosen:
        return
    keys = sorted({item.key for package in {each.file.split("/")[0] for each in chosen} for item in lab_items(package)})
    with worker_pool(workers, root()) as pool:
        runs = pool.map(observe, keys, repeat(seeds))
        normal = dict(zip(keys, track(runs, "the unchanged solution", len(keys)), strict=True))
    for mutant in chosen:
        package, _, name = mutant.file.partition("/")
        place, keys = (str(root() / mutant.file), mutant.function), [item.key for item in lab_items(package)]
        reaching = [key for key in keys if place in (normal[key].functions or [place])] if mutant.function else keys
        reaching.sort(key=lambda key: normal[key].seconds / (1 + noticed[mutant.file, key]))
        mistake = Mistake("", str(mutant), "", (Edit(name, (root() / mutant.file).read_text(), mutant.source),), ())
        yield mutant, mistake, package, {key: normal[key].digests for key in reaching}


def measure(chosen: Sequence[Mutant], seeds: int, workers: int, file: Path) -> bool:
    """Try all changes whose results are not known yet. Print those that no test notices. Return whether any exist."""
    reasons = accepted()
    known = {(each.file, each.line, each.before, each.after): each for each in jsonlines.read(file, Result)}
    counts = Counter(noticed=0, survived=0, accepted=0)
    noticed: Counter[tuple[str, str]] = Counter()

    def count(mutant: Mutant, verdict: Verdict) -> None:
        counts["noticed" if verdict.test else "survived"] += 1
        noticed[mutant.file, verdict.test] += 1
        if not verdict.test or verdict.message.startswith("BROKEN (crash)"):
            print(f"{mutant}\n{verdict.test} {verdict.message}".strip(), end="\n\n", flush=True)

    waiting = []
    for mutant in chosen:
        result = known.get(mutant[:4])
        if (mutant.file, mutant.before, mutant.after) in reasons:
            counts["accepted"] += 1
        elif result is not None and (result.verdict.test or result.seeds >= seeds):
            count(mutant, result.verdict)
        else:
            waiting.append(mutant)
    for mutant, verdict in try_all(trials(waiting, seeds, workers, noticed), seeds, workers):
        jsonlines.append(file, Result(*mutant[:4], seeds, verdict))
        count(mutant, verdict)
    print(", ".join(f"{number} {what}" for what, number in counts.items()))
    return counts["survived"] > 0


def planted(mistakes: Sequence[Mistake]) -> Iterator[tuple]:
    """Try mistakes with all tests of their lab. The tests that should notice them come first."""
    for mistake in mistakes:
        package = next(
            suite.package
            for suite in inherited_course().main_suites
            if (root() / suite.package / mistake.suite).is_dir()
        )
        items = [item for item in lab_items(package) if item.suite.package == package]
        items.sort(key=lambda item: (item.name not in mistake.caught_by, item.suite.name != mistake.suite))
        try:
            changed_files(mistake, root() / package)
            yield mistake, mistake, package, {item.key: [] for item in items}
        except ValueError as error:
            print(f"NOT PLANTED  {mistake.name}: {error}", flush=True)


def measure_planted(tables: Sequence[str], seeds: int, workers: int) -> bool:
    """Try the mistakes of these tables, and print each result. Return whether any mistake was not noticed."""
    survived = 0
    mistakes = [mistake for table in tables for mistake in load(Path(table))]
    for mistake, verdict in try_all(planted(mistakes), seeds, workers):
        is_broken = verdict.message.startswith("BROKEN")
        said = "BROKEN  " if is_broken else "noticed " if verdict.test else "SURVIVED"
        print(f"{said} {verdict.seconds:6.1f} s  {mistake.suite}: {mistake.name}", flush=True)
        if verdict.test:
            print(f"    by {verdict.test} with seed {verdict.seed}: {verdict.message}", flush=True)
        survived += not verdict.test
    print(f"{survived} survived")
    return survived > 0


@click.command(help=__doc__)
@click.argument("targets", nargs=-1)
@click.option("--planted", "is_planted", is_flag=True, help="Try the mistakes in these tables.")
@click.option("--seeds", default=20, show_default=True, help="Run each test with N seeds.", metavar="N")
@click.option("--workers", default=2, show_default=True, help="Try N changes at once.", metavar="N")
@click.option("--sample", type=int, help="Try only N changes, chosen at random.", metavar="N")
@click.option("--results", default="runs/mutants.jsonl", show_default=True, help="The file of results.", metavar="FILE")
@click.option("--exit-zero", is_flag=True, help="Succeed even if no test notices a change.")
def main(
    targets: tuple[str, ...],
    is_planted: bool,
    seeds: int,
    workers: int,
    sample: int | None,
    results: str,
    exit_zero: bool,
) -> None:
    """Run the command."""
    if is_planted:
        sys.exit(measure_planted(targets, seeds, workers) and not exit_zero)
    chosen = select(targets)
    if sample is not None:
        chosen = sorted(random.Random(1).sample(chosen, min(sample, len(chosen))))
    sys.exit(measure(chosen, seeds, workers, Path(results)) and not exit_zero)


if __name__ == "__main__":
    main(prog_name="lab mutants")
