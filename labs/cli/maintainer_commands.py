"""The commands for work on this project."""

from pathlib import Path
from typing import Any

import click

from labs.cli.root_command import lab
from labs.cli.shared_options import open_option
from labs.runner.options import FOLDER


@lab.command(has_course=False)
@click.option("--out", type=FOLDER, metavar="DIR", help="Folder for the site.  [default: build/manual]")
@open_option
def manual(out: Path | None, opens: bool) -> int:
    """Build the manual as a site with search, which works offline.

    It has the pages that docs/README.md lists, without the answers and solutions, so you can publish it. Exit status: 1
    if a link is broken.
    """
    from labs import dev_commands

    return dev_commands.manual(out, opens)


@lab.command(has_course=False)
@click.argument("paths", nargs=-1, type=Path, metavar="[PATH]...")
@click.option("-n", "workers", type=click.IntRange(min=0), help="Tests to run in parallel.  [default: by the cores]")
@click.option("--seeds", type=click.IntRange(min=1), default=1, show_default=True, help="Seeds for each graded test.")
@click.option("--full", is_flag=True, help="Also run the slow tests, as CI does.")
@click.option("--no-guards", is_flag=True, help="Run only the paths' own tests.")
@click.option("--quick", is_flag=True, hidden=True)  # the default
def check(paths: tuple[Path, ...], workers: int | None, seeds: int, full: bool, no_guards: bool, quick: bool) -> int:
    """Check this project: lint, types and tests.

    \b
    The tests in tests/story, and the guards of this package:
      lab check labs/story
    Several packages, folders or files:
      lab check common tests/cluster
    The tests of all packages:
      lab check

    Lint and types always cover the whole project. A guard is a test in another folder that checks the files in PATH.
    Without --full, the long studies are left out. Of the tests that start commands, real servers or a browser, one runs
    for each command.
    """
    from labs import dev_commands

    return dev_commands.run(workers, seeds, quick or not full, paths, with_guards=not no_guards)


@lab.command(short_help="Find changes of the reference that no test notices.", has_course=False)
@click.argument("targets", nargs=-1)
@click.option("--planted", "is_planted", is_flag=True, help="Try the mistakes in these tables.")
@click.option("--submission", type=FOLDER, metavar="DIR", help="Change this Python solution instead of the reference.")
@click.option("--seeds", default=20, show_default=True, help="Run each test with N seeds.", metavar="N")
@click.option("--workers", default=2, show_default=True, help="Try N changes in parallel.", metavar="N")
@click.option("--sample", type=int, help="Try only N changes, chosen at random.", metavar="N")
@click.option(
    "--results", type=Path, default="runs/mutants.jsonl", show_default=True, help="The file of results.", metavar="FILE"
)
@click.option("--exit-zero", is_flag=True, help="Succeed even if no test notices a change.")
def mutants(**options: Any) -> int:
    """Make small changes to a solution, and check that a graded test notices each of them.

    \b
    All changes of a lab, by the rules in mutations.py:
      lab mutants lab1
    Some changes of a service:
      lab mutants paxos --sample 50
    Mistakes from a table like those of the labs:
      lab mutants --planted TABLE.py

    The tests run in the simulation. All results are added to a file, and the same command continues an interrupted run.
    A change that no test notices is saved as a submission beside that file. Changes of the reference that no test has
    to notice are listed in accepted.txt, each with its reason.
    """
    from labs.mistakes import mutation_testing

    return mutation_testing.run(mutation_testing.MutantsOptions(**options))


@lab.command(context_settings={"allow_interspersed_args": False, "ignore_unknown_options": True}, has_course=False)
@click.argument("words", nargs=-1, metavar="[NAME [OPTION]...]", type=click.UNPROCESSED)
def bench(words: tuple[str, ...]) -> int:
    """Measure the services, the simulation and the checker.

    The options after a name belong to that measurement; see for example `lab bench kvpaxos --help`. Without a name,
    all measurements run, and one page shows all results. Then the options are --peers, --rounds N, --json FILE and
    --html FILE.
    """
    from labs.benchmark.bench_command import run

    return run(words)
