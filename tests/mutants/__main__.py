"""Make small changes to the reference solution, and check that a graded test notices each of them.

\b
python -m tests.mutants lab1                  all changes of a lab, by the rules in mutations.py
python -m tests.mutants paxos --sample 50     some changes of a service
python -m tests.mutants --planted TABLE.py    mistakes from a table like those of the labs

The tests run in the simulation. All results are added to a file, and the same command continues an interrupted run.
Changes that no test has to notice are listed in accepted.txt, each with its reason.
"""

import random
import re
import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

import click
import msgspec

from labs.course import inherited_course
from labs.course.mistakes import Mistake, changed_files, load
from labs.runner.discovery import graded_items
from labs.runner.one_test import GradedItem
from labs.simulation import guard
from labs.simulation.one_run import NOT_IMPORTED
from labs.support import jsonlines
from labs.support.paths import root
from tests.mutants.mutations import Mutant, mutants
from tests.mutants.trials import Trial, Verdict, full_name, observe, try_all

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


def lab_items(package: str) -> list[GradedItem]:
    """Return the graded tests of a lab and of the later labs, which may use its code."""
    return [
        item
        for suite in inherited_course().suites
        if suite.package.startswith("lab") and suite.package >= package
        for item in graded_items(inherited_course(), suite).values()
    ]


def trials(
    chosen: Sequence[Mutant], seeds: int, workers: int, noticed: Counter[tuple[str, str]]
) -> Iterator[tuple[Mutant, Trial]]:
    """Choose the tests for each change.

    Begin with fast tests, and with tests that noticed other changes of the same file.
    """
    if not chosen:
        return
    normal = observe(lab_items(min(Path(mutant.file).parts[0] for mutant in chosen)), seeds, workers)
    for mutant in chosen:
        file, place = root() / mutant.file, (str(root() / mutant.file), mutant.function)
        package = Path(mutant.file).parts[0]
        items = lab_items(package)
        reaching = [item for item in items if place in normal[full_name(item)].functions] or items

        def order(item: GradedItem, file: str = mutant.file) -> float:
            return normal[full_name(item)].seconds / (1 + noticed[file, item.name])

        yield mutant, Trial(package, {file: mutant.source}, sorted(reaching, key=order), seeds, normal)


def measure(chosen: Sequence[Mutant], seeds: int, workers: int, file: Path) -> bool:
    """Try all changes whose results are not known yet. Print those that no test notices. Return whether any exist."""
    reasons = accepted()
    known = {(each.file, each.line, each.before, each.after): each for each in jsonlines.read(file, Result)}
    counts = Counter(noticed=0, survived=0, accepted=0)
    noticed: Counter[tuple[str, str]] = Counter()

    def count(mutant: Mutant, verdict: Verdict) -> None:
        counts["noticed" if verdict.test else "survived"] += 1
        noticed[mutant.file, verdict.test] += 1
        if not verdict.test:
            print(f"{mutant}\n", flush=True)

    waiting = []
    for mutant in chosen:
        result = known.get(mutant[:4])
        if (mutant.file, mutant.before, mutant.after) in reasons:
            counts["accepted"] += 1
        elif result is not None and (result.verdict.test or result.seeds >= seeds):
            count(mutant, result.verdict)
        else:
            waiting.append(mutant)
    for mutant, verdict in try_all(trials(waiting, seeds, workers, noticed), workers):
        jsonlines.append(file, Result(*mutant[:4], seeds, verdict))
        count(mutant, verdict)
    print(", ".join(f"{number} {what}" for what, number in counts.items()))
    return counts["survived"] > 0


def planted(mistakes: Sequence[Mistake], seeds: int) -> Iterator[tuple[Mistake, Trial]]:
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
            yield mistake, Trial(package, changed_files(mistake, root() / package), items, seeds, {})
        except ValueError as error:
            print(f"NOT PLANTED  {mistake.name}: {error}", flush=True)


def measure_planted(tables: Sequence[str], seeds: int, workers: int) -> bool:
    """Try the mistakes of these tables, and print each result. Return whether any mistake was not noticed."""
    survived = 0
    mistakes = [mistake for table in tables for mistake in load(Path(table))]
    for mistake, verdict in try_all(planted(mistakes, seeds), workers):
        is_broken = verdict.message.startswith(NOT_IMPORTED.strip())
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
    with guard.installed():
        if is_planted:
            sys.exit(measure_planted(targets, seeds, workers) and not exit_zero)
        chosen = select(targets)
        if sample is not None:
            chosen = sorted(random.Random(1).sample(chosen, min(sample, len(chosen))))
        sys.exit(measure(chosen, seeds, workers, Path(results)) and not exit_zero)


if __name__ == "__main__":
    main()
