"""The commands with which staff prepare a course, and check its tests."""

from pathlib import Path
from typing import Any

import click

from labs.cli.root_command import lab
from labs.cli.shared_options import EXISTING_FILE, EXISTING_FOLDER, language_option, open_option
from labs.cli.subcommands import names_course
from labs.course import Course, activate_course
from labs.runner.options import FOLDER, NEW_FILE, with_options
from labs.support.exit_status import EXIT_PASSED, BadUsage


@lab.command(has_course=False)
@open_option
def demo(opens: bool) -> int:
    """Show a mistake that the tests of 2015 miss, and how ours find it.

    It puts the mistake into a copy of a reference solution, in runs/demo, and runs `lab test` on this copy.
    It uses the usual rules, whatever your course or edition is.
    """
    from labs.mistakes import demo

    return demo.run(opens)


@lab.command("handout")
@click.argument("folder", type=FOLDER, metavar="DIR")
@click.option("--github/--no-github", default=None, help="Add a workflow for GitHub Actions that grades each push.")
@click.option("--gradescope", is_flag=True, help="Make DIR/autograder.zip for Gradescope instead.")
@click.option("--lab", multiple=True, metavar="TESTS", help="The tests for --github or --gradescope.")
@click.option("--seconds", type=click.FloatRange(min=0, min_open=True), help="The autograder's time limit in seconds.")
@click.option("--reference", multiple=True, metavar="LAB", help="Include the solution of this lab or optional part.")
@click.option("--compiled/--no-compiled", default=None, help="Include it without its source code.")
@click.option("--tests", type=EXISTING_FOLDER, metavar="DIR", help="Hidden tests for the autograder of Gradescope.")
@language_option
def handout_(course: Course, folder: Path, gradescope: bool, tests: Path | None, **options: Any) -> int:
    """Make or update a repository for students.

    It contains the assignments, skeletons, graded tests and the ./lab command. It keeps its options, so name only those
    that change. `--reference none` takes the solutions out of the next release, but not out of git's history.

    The exit status is 3 if DIR or its history has a solution that you have not named, or work in DIR/mine.

    \b
    A folder to publish for students:
      lab handout course
    For lab 3, with a lab 2 that works:
      lab handout course --reference lab2 --compiled
    With the rules and tests of EECS 491:
      lab handout course --edition eecs491
    With skeletons in Go:
      lab handout course --language go
    With .github/workflows/classroom.yml:
      lab handout course --github --lab lab1
    The file staff/autograder.zip, to upload to Gradescope:
      lab handout staff --gradescope --lab lab1
    """
    from labs.handout import handout_command

    if gradescope:
        return handout_command.for_gradescope(course, folder, tests, options)
    if tests:
        raise BadUsage("--tests is for --gradescope. Students can read all that is in their repository")
    return handout_command.for_students(course, folder, options, names_course())


@lab.command("new-lab", has_course=False)
@click.argument("folder", type=FOLDER, metavar="DIR")
def new_lab_(folder: Path) -> int:
    """Write a small working lab, from which you can start your own.

    The lab is named after DIR. It has a manifest, an assignment, two tests, a solution and a skeleton.
    """
    from labs.handout import project_folder
    from labs.handout.new_lab import new_lab
    from labs.support.paths import command, display_path

    name = new_lab(folder)
    activate_course(folder)
    click.echo(f"Created the lab {name}. Try it: {command()} test")
    click.echo(f"To make it your own, read {display_path(project_folder() / 'docs/authors/own-lab.md')}")
    return EXIT_PASSED


@lab.command()
@click.argument("targets", nargs=-1, metavar="[LAB, SUITE, KIND or NAME]...")
@click.option(
    "--world",
    type=click.Choice(["process", "sim", "both"]),
    help="Real processes, the simulation with virtual time, or both.  [default: sim; with --sandbox, process]",
)
@click.option("--sandbox", is_flag=True, help="Run real processes in the sandbox, as lab grade does.")
@click.option(
    "--seeds",
    type=click.IntRange(min=1),
    metavar="N",
    help="Simulate each test with up to N seeds, or fewer if it nearly always notices the mistake.  [default: 200]",
)
@with_options("repeat")
@click.option("--all-tests", is_flag=True, help="Also run the other tests of the same suites.")
@click.option("-n", "workers", type=click.IntRange(min=1), metavar="WORKERS", help="Number of worker processes.")
@click.option("--json", "json", type=NEW_FILE, metavar="FILE", help="Save the results as JSON.")
@click.option("--html", type=NEW_FILE, metavar="FILE", help="Save a heat map as an HTML page.")
@click.option("--markdown", type=NEW_FILE, metavar="FILE", help="Save the tables as Markdown.")
@click.option(
    "--add", multiple=True, type=EXISTING_FILE, metavar="FILE", help="Also show results that --json saved earlier."
)
@click.option("--tables", "folder", type=FOLDER, metavar="DIR", help="Use these tables instead of the labs' own.")
@click.option("--order", is_flag=True, help="Only write order.toml of these labs: which tests --for tries first.")
def mistakes(order: bool, **options: Any) -> int:
    """Plant mistakes in the reference and show which tests notice them.

    \b
    All of them, in the simulation:
      lab mistakes
    All of them, in the run that gives points:
      lab mistakes --sandbox
    One lab, in both worlds:
      lab mistakes lab1 --world both
    Those that these tests must notice:
      lab mistakes pbservice::B5
    By the kind of mistake, or by a part of its name:
      lab mistakes PX5 "promise"
    """
    from labs.mistakes import mistakes_command, prioritize_tests

    if order:
        course, labs = options.pop("course"), options.pop("targets")
        if any(options.values()):
            raise BadUsage("--order takes only the names of labs. Leave the other options out")
        return prioritize_tests.run(course, labs)
    return mistakes_command.run(mistakes_command.MistakesOptions(**options))


@lab.command()
@click.argument("targets", nargs=-1, metavar="[LAB, SUITE or NAME]...")
@click.option(
    "--sandbox", is_flag=True, help="Run real processes in the sandbox, as lab grade does. Implies --together."
)
@click.option("--together", is_flag=True, help="Run the freedoms that fit together as one solution.")
@click.option("--seeds", type=click.IntRange(min=1), metavar="N", help="Simulate each test with N seeds.  [default: 1]")
@click.option("-n", "workers", type=click.IntRange(min=1), metavar="WORKERS", help="Number of worker processes.")
@click.option("--tables", "folder", type=FOLDER, metavar="DIR", help="Use these tables instead of the labs' own.")
def freedoms(**options: Any) -> int:
    """Check that changes which the rules allow keep all points.

    \b
    Each alone, in the simulation:
      lab freedoms lab1
    Those that fit together, in the run that gives points:
      lab freedoms lab1 --sandbox
    Also those that only this course allows:
      lab freedoms --edition mit2015
    By a part of a name:
      lab freedoms pause --seeds 20
    """
    from labs.mistakes import freedoms_command

    return freedoms_command.run(freedoms_command.FreedomsOptions(**options))
