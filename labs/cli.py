"""The `lab` command. Each subcommand is implemented in another module, which is only imported when it is needed."""

import errno
import io
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, NoReturn

import click

from labs.course import Course, choose
from labs.runner.options import DURATION, FOLDER, NEW_FILE, OWN_CODE, PATIENCE, TestOptions, with_options
from labs.subcommands import LabCommand, chosen_course, course_options
from labs.support import paths
from labs.support.garbage import long_lived
from labs.support.usage import BAD_USAGE, INTERRUPTED, PASSED, BadUsage, discard

EXISTING_FILE = click.Path(exists=True, dir_okay=False, path_type=Path)
EXISTING_FOLDER = click.Path(exists=True, file_okay=False, path_type=Path)
hidden_patience = click.option("--patience", type=PATIENCE, default=1.0, metavar="F", hidden=True)
"""The option --patience, for commands whose help does not list it. It multiplies all time limits."""
language_option = click.option(
    "--language",
    type=click.Choice(["python", "go"]),
    help="That of the skeletons. By default, that of the code in DIR, or else that of the course.",
)
open_option = click.option(
    "--open/--no-open", "opens", default=True, help="Whether to open the browser, if there is a screen."
)
STEPS_HELP = "Stop a search after this many steps. Without this option it continues until it has a result."


SECTIONS = {
    "Every day": ("test", "show", "new", "pack", "update"),
    "To find a mistake": ("debug", "trace", "shrink", "replay", "up", "linearizable", "doctor"),
    "For a course": ("demo", "handout", "grade", "regrade", "new-lab", "mistakes", "freedoms"),
    "For this project": ("manual", "check", "mutants", "bench"),
}
"""The commands, grouped as in `lab --help`."""
STAFF = {
    "demo": "mistakes",
    "handout": "handout",
    "new-lab": "handout",
    "grade": "grade",
    "regrade": "grade",
    "mistakes": "mistakes",
    "freedoms": "mistakes",
    "check": "checking.py",
    "manual": "checking.py",
    "mutants": "mistakes",
    "bench": "benchmark",
}
"""Commands that students' repositories do not have, and the part of `labs` that each command needs."""


@click.group(
    cls=LabCommand,
    sections=SECTIONS,
    context_settings={"help_option_names": ["-h", "--help"]},
    invoke_without_command=True,
)
@course_options(hidden=False)
@click.version_option(package_name="distributed-systems-labs")
@click.pass_context
def lab(context: click.Context) -> None:
    """The distributed-systems labs: run, break and check your servers.

    `lab COMMAND --help` explains a command. If it uses a course, --edition and --course may also come after it. Exit
    status: 0 all passed, 1 some test failed, 2 bad usage or an error, 3 inconclusive.
    """
    if context.invoked_subcommand is None:
        click.echo(context.get_help())


@lab.command(
    headings={
        "Every day": "--submission --world --watch -k -x --list --table --show-output",
        "Simulation": "--seeds --seed --for --episode --coverage",
        "Real processes": "--repeat --until-confident --policy --trace --race",
        "As in grading": "--original --sandbox --limits --reference",
        "A slow machine": "-n --patience",
        "Files": "--out --json --junit",
    }
)
@click.argument("targets", nargs=-1, metavar="[TESTS]...")
@with_options()
@click.option("--list", "lists", is_flag=True, help="List the tests, and run none.")
@click.option("--watch", is_flag=True, help="Run the tests again after each save, the current stage first.")
@click.option(
    "--for",
    "seconds",
    type=DURATION,
    metavar="TIME",
    help="Simulate the tests with new seeds until one fails, or until this time is over, such as 90s, 5m or 2h.",
)
def test(lists: bool, watch: bool, seconds: float | None, **options: Any) -> int:
    """Run the graded tests.

    Name labs, suites, checkpoints or files. Without a name, all labs are tested. After `::`, you can add a stage, a
    part, a rule or a test, as in lab1::stage2, lab1::A, pbservice::B5 or viewservice::test_first_backup. A part
    with a plus, such as A+, has the tests that the original course lacked.

    \b
    lab test lab1::stage1 --submission mine --world sim          simulate the tests of one stage
    lab test lab1 --submission mine --world sim --watch          simulate the tests again after each save
    lab test lab1 --submission mine                              real processes: this gives the points
    lab test lab1 --submission lab1.zip --sandbox                the archive that was handed in, as in grading
    lab test lab1 --list                                         which stages and tests are there?
    lab test viewservice -k "First backup"                       one test, by its title or a part of it
    lab test viewservice --world sim --seeds 1000                a thousand schedules
    lab test viewservice --world sim --seed 1742                 repeat one of them
    lab test viewservice --world sim --for 5m                    look for rare failures for five minutes
    """
    if lists:
        from labs.runner.selection import titles

        click.echo("\n".join(titles(TestOptions(**options))))
        return PASSED
    if watch and seconds:
        raise BadUsage("choose either --watch or --for")
    if paths.is_handout():
        from labs.starter.official import describe_changes
        from labs.starter.update import warn_of_outdated_assignments

        warn_of_outdated_assignments(paths.root())
        if changes := describe_changes(paths.root()):
            click.echo(f"Warning: {changes}", err=True)
    if watch:
        from labs.runner import watching

        return watching.watch(TestOptions(**options))
    chosen = TestOptions(**options)
    with long_lived():
        if chosen.world == "sim" and not seconds:
            from labs.simulation import workers

            workers.start_early()
        from labs.runner import searching, suites_run

    def simplify_failure(*arguments: Any) -> Any:
        """Look for a simpler run with the same failure. The runner calls this with the arguments of `simplify`."""
        from labs.debugger.cause import simplify  # a run that passes need not import the debugger

        return simplify(chosen, *arguments)

    if seconds:
        return searching.search(chosen, seconds, simplify_failure)
    return suites_run.run(chosen, simplify_failure)


@lab.command()
@click.argument("name", metavar="LAB")
@click.argument("folder", type=FOLDER, metavar="DIR")
@language_option
def new(course: Course, name: str, folder: Path, language: Any) -> int:
    """Make a starting point for a lab: the assignment and a skeleton.

    A skeleton in the other language is replaced, unless you have changed its code.

    \b
    lab new lab1 mine                    makes mine/lab1_pbservice
    lab test lab1 --submission mine      says which file to write first
    """
    from labs import starter
    from labs.support.paths import command

    package = starter.new(course, name, folder, language)
    page = package / "README.md"
    click.echo(
        f"Created {package}. Start with {page if page.is_file() else 'your assignment'}. "
        f"Then run {command()} test {name} --submission {folder} --world sim"
    )
    return PASSED


@lab.command("new-lab", has_course=False)
@click.argument("folder", type=FOLDER, metavar="DIR")
def new_lab_(folder: Path) -> int:
    """Write a small working lab, from which you can start your own.

    The lab is named after DIR. It has a manifest, an assignment, two tests, a solution and a skeleton.
    """
    from labs.handout import project_folder
    from labs.handout.new_lab import new_lab
    from labs.support.paths import command, short

    name = new_lab(folder)
    choose(folder)
    click.echo(f"Created the lab {name}. Try it: {command()} test")
    click.echo(f"To make it your own, read {short(project_folder() / 'docs/authors/own-lab.md')}")
    return PASSED


@lab.command("handout")
@click.argument("folder", type=FOLDER, metavar="DIR")
@click.option("--github", is_flag=True, help="Add a workflow for GitHub Actions that grades each push.")
@click.option("--gradescope", is_flag=True, help="Make DIR/autograder.zip for Gradescope instead.")
@click.option("--lab", multiple=True, metavar="TESTS", help="Let these two grade with these tests.")
@click.option("--seconds", type=click.FloatRange(min=0, min_open=True), help="Their time limit in seconds.")
@click.option("--reference", multiple=True, metavar="LAB", help="Include the solution of this lab, for the next one.")
@click.option("--compiled", is_flag=True, help="Include it without its source code.")
@click.option("--tests", type=EXISTING_FOLDER, metavar="DIR", help="Hidden tests for the autograder of Gradescope.")
@language_option
def handout_(
    course: Course,
    folder: Path,
    github: bool,
    gradescope: bool,
    lab: tuple[str, ...],
    seconds: float | None,
    reference: tuple[str, ...],
    compiled: bool,
    tests: Path | None,
    language: Any,
) -> int:
    """Make or update a repository for students.

    It contains the assignments, skeletons, graded tests and the ./lab command.

    \b
    lab handout course                              a folder to publish for students
    lab handout course --reference lab2 --compiled  for lab 3, with a lab 2 that works
    lab handout course --edition eecs491            with the rules and tests of EECS 491
    lab handout course --language go                with skeletons in Go
    lab handout course --github --lab lab1          with .github/workflows/classroom.yml
    lab handout staff --gradescope --lab lab1       staff/autograder.zip, to upload to Gradescope
    """
    from labs.handout import autograders, given_code, handout
    from labs.starter import usual_language
    from labs.starter.update import version_of, warn_of_outdated_assignments

    language = language or usual_language(course, folder / "mine")
    if gradescope and github:
        raise BadUsage("choose either --gradescope, which is for staff, or --github, which is for students")
    if reference and language == "go":
        raise BadUsage("the reference solutions are in Python, so a lab in Go cannot build on them")
    if compiled and (gradescope or not reference):
        raise BadUsage("--compiled is for a --reference in a repository for students")
    if tests and not gradescope:
        raise BadUsage("--tests is for --gradescope. Students can read all that is in their repository")
    if gradescope:
        file = autograders.gradescope(course, folder, lab, seconds, reference, language, tests)
        click.echo(f"{file} is ready for Gradescope")
        return PASSED
    if not github and (lab or seconds):
        raise BadUsage("--lab and --seconds need --gradescope or --github")
    workflow = autograders.github(course, lab, seconds, reference, language) if github else ""
    changes = handout(course, folder, reference, compiled, workflow, language)
    changes.show()
    warn_of_outdated_assignments(folder)
    tutorials = [f"{each.name} (a tutorial)" for each in course.labs if each.tutorial]
    labs_with_solution = [*tutorials, *reference]
    for line in given_code(course):
        click.echo(line)
    click.echo(f"Solutions in this handout: {', '.join(labs_with_solution)}")
    click.echo(f"{folder} is ready for students, with version {version_of(folder)}. Start with {folder / 'README.md'}")
    return PASSED


def grading_options(command: Callable[..., int]) -> Callable[..., int]:
    """Add the options that `grade` and `regrade` share."""
    options = (
        click.option(
            "-n",
            "at_once",
            type=click.IntRange(min=1),
            metavar="AT_ONCE",
            help="Grade this many submissions at once.  [default: as many as this machine can run]",
        ),
        click.option(
            "--workers",
            type=click.IntRange(min=1),
            metavar="N",
            help="Run this many tests of each submission at once.  [default: 1, or more if there are few submissions]",
        ),
        click.option(
            "--seconds",
            type=click.FloatRange(min=0, min_open=True),
            help="Time limit for a submission in seconds. Tests that have finished by then count.  [default: 3600]",
        ),
        with_options("limits"),
        click.option(
            "--no-sandbox",
            "sandbox",
            is_flag=True,
            # `sandbox` is the opposite of the flag. With flag_value=False instead, click 8.3.0 would always pass False.
            callback=lambda _context, _option, given: not given,
            help="Do not use the sandbox.",
        ),
        click.option("--cluster", metavar="ADDRESS", help="Grade on the workers of this Dask scheduler."),
        click.option("--due", metavar="TIME", help='The due date, as in "2026-03-02 23:59 America/Detroit", or none.'),
        click.option("--late-penalty", metavar="POINTS", help="What each day late costs: 5, or 10% of the maximum."),
        click.option("--late-days", metavar="N", help="Work that is more days late gives no points."),
        click.option("--handed-in", metavar="TIME", help="When this work was handed in, if the download does not say."),
    )
    for option in reversed(options):
        command = option(command)
    return command


def _bundled(options: dict[str, Any]) -> dict[str, Any]:
    """Group the values of `grading_options` into two objects, `deadline` and `plan`, for `grade` and `regrade`."""
    from labs.grade.lateness import DeadlineOptions
    from labs.grade.running.grader import GradingResources

    options["deadline"] = DeadlineOptions(options.pop("due"), options.pop("late_penalty"), options.pop("late_days"))
    options["plan"] = GradingResources.taken_from(options)
    return options


@lab.command(
    headings={
        "Every time": "--out --lab --roster --column --dry-run",
        "Late work": "--due --late-penalty --late-days --handed-in",
        "Which tests, and how often": "--tests -k --original --reference --repeat --until-confident --policy",
        "Machines and limits": "-n --workers --cluster --seconds --patience --limits --no-sandbox",
        "In an autograder": "--gradescope --github",
    }
)
@click.argument("sources", nargs=-1, type=click.Path(readable=False, path_type=Path), metavar="[SUBMISSION]...")
@click.option("--out", type=FOLDER, required=True, metavar="DIR", help="Folder for all results.")
@click.option(
    "--lab",
    multiple=True,
    metavar="TESTS",
    help="Grade with these tests, named as for `lab test`.  [default: the labs of most submissions]",
)
@click.option(
    "--tests",
    type=EXISTING_FOLDER,
    metavar="DIR",
    help="Also use the tests in DIR, which students do not have. They only see the titles.",
)
@click.option("--roster", type=EXISTING_FILE, metavar="FILE", help="Class list or gradebook, as CSV or .xlsx.")
@click.option("--column", metavar="NAME", help="Column of the class list for the points.  [default: that of the lab]")
@click.option("--dry-run", is_flag=True, help="Only show the matches, days late, the column and a rough time.")
@with_options("keyword", "original", "repeat", "until_confident", "policy", "patience", "reference")
@grading_options
@click.option("--gradescope", type=NEW_FILE, metavar="FILE", help="Save the results of one submission for Gradescope.")
@click.option("--github", is_flag=True, help="Report one submission's points to GitHub Actions or Classroom 50.")
def grade(**options: Any) -> int:
    """Grade a class: folders, archives, or a folder that contains them.

    \b
    lab grade submissions/ --out grades --lab lab1
    lab grade alice.zip bob/ --out grades
    lab grade --roster class.csv --out grades --lab lab1

    If grading was interrupted, the same command continues it. Submissions that have changed are graded again. Exit
    status: 0 all are graded, 2 bad usage or a full disk, 3 something needs your attention, 130 interrupted.
    docs/staff/grading.md describes the files.
    """
    from labs.grade import grading_run

    return grading_run.grade(grading_run.GradeOptions(**_bundled(options)))


@lab.command(
    headings={
        "Which students and tests": "--student --team -k --only --dry-run",
        "After a change of tests or points": "--points --best --tests",
        "Points by hand": "--add --reason --corrections --gradebook",
        "Late work": "--hand-ins --choose --extension --extensions --due --late-penalty --late-days --handed-in",
        "Machines and limits": "-n --workers --cluster --seconds --limits --no-sandbox",
    }
)
@click.argument("out", type=FOLDER, metavar="DIR")
@click.option(
    "--student",
    "students",
    multiple=True,
    metavar="ID",
    help="Only this student: an id, login or name.  [default: all]",
)
@click.option("--team", "teams", multiple=True, metavar="NAME", help="Only the members of this team.")
@with_options("keyword")
@click.option(
    "--only", multiple=True, type=click.Choice(["failed", "inconclusive", "not-run"]), help="Only with this result."
)
@click.option("--points", is_flag=True, help="Run no tests, but give the stored results today's points.")
@click.option("--best", is_flag=True, help="Keep a test's old result if it was better.")
@click.option("--dry-run", is_flag=True, help="Only show whose grade would change.")
@click.option("--add", metavar="POINTS", help="Run no tests, but add points by hand: 2, -1.5, or -10% of the maximum.")
@click.option(
    "--corrections",
    type=EXISTING_FILE,
    metavar="FILE",
    help="Like --add, from a table with the columns student (or team), add and reason.",
)
@click.option(
    "--reason", metavar="TEXT", help="The reason for --add. Students see it. Use it again to replace these points."
)
@click.option(
    "--gradebook",
    type=click.Choice(["keep", "replace"]),
    help="What the export does with a number that was typed into the gradebook.",
)
@click.option("--hand-ins", is_flag=True, help="Only list the hand-ins and the extension of each student.")
@click.option("--choose", type=click.IntRange(min=1), metavar="NUMBER", help="Let this hand-in of the student count.")
@click.option("--extension", metavar="DAYS|TIME", help="Give the student or team a later due date. 0 removes it.")
@click.option("--extensions", type=EXISTING_FILE, metavar="FILE", help="A table of extensions and times of hand-ins.")
@click.option("--tests", type=EXISTING_FOLDER, metavar="DIR", help="Add these hidden tests, or name their new place.")
@grading_options
def regrade(**options: Any) -> int:
    """Grade some submissions or tests again.

    DIR is the folder with the results of `lab grade`. The new files also show the old points. Without --student, -k
    and --only, the class gets today's tests and points.

    \b
    lab regrade grades --student alice
    lab regrade grades -k test_primary_failure --dry-run    whose grade would change?
    lab regrade grades --only inconclusive
    lab regrade grades --points                             after a change of course.toml
    lab regrade grades --student alice --add -10% --reason "no report"
    lab regrade grades --student alice --choose 1           her first hand-in counts
    """
    from labs.grade.regrade import RegradeOptions, regrade

    return regrade(RegradeOptions(**_bundled(options)))


@lab.command()
@click.argument("lab", metavar="LAB")
@with_options("submission")
@click.option("--servers", type=click.IntRange(1, 20), metavar="N", help="Number of servers, per group if any.")
@click.option("--groups", type=click.IntRange(1, 20), metavar="N", help="Groups, if the lab has them.  [default: 2]")
@click.option("--disks", is_flag=True, help="Give each server a disk, which survives its death.")
@click.option("--data", type=FOLDER, metavar="DIR", help="Keep the data in DIR, and continue with it next time.")
@click.option("--script", type=EXISTING_FILE, metavar="FILE", help="Run the commands in FILE first.")
@click.option("--web", is_flag=True, help="Also show a panel in the browser, and print its address.")
@with_options("out")
@hidden_patience
def up(**options: Any) -> int:
    """Start a live cluster to use, break and repair by hand.

    \b
    lab up lab1                           the primary/backup service, three servers and a view service
    lab up lab3 --groups 3 --web          masters, three groups of servers, and a panel in the browser
    lab up paxos --submission mine        your own peers; `help` and `experiments` suggest what to try
    lab up lab1 --script session.lab      repeat a session that `save` has written
    lab up lab3 --data DIR                a store for your own programs
    """
    from labs.live import up

    return up.run(up.UpOptions(**options))


@lab.command()
@click.argument("test", metavar="[TEST]", required=False)
@click.option("--seed", type=int, metavar="K", help="The seed with which the test fails.")
@click.option("--out", type=NEW_FILE, metavar="FILE", help="File for the shrunk run.  [default: runs/shrunk.json]")
@with_options("submission", "episode")
@click.option(
    "--runs", type=click.IntRange(min=1), default=2000, show_default=True, metavar="N", help="Stop after N runs."
)
@click.option(
    "--seconds", type=click.FloatRange(min=0), default=300.0, show_default=True, help="Stop after this many seconds."
)
@hidden_patience
def shrink(course: Course, **options: Any) -> int:
    """Make a failing run of the simulation as small as possible.

    \b
    lab shrink          the failure that `lab test` has just shown
    lab shrink kvpaxos::test_servers_in_a_storm --seed 17 --submission mine --out small.json
    """
    from labs.debugger import shrinking

    if options["test"] is None:
        course, options = _with_shown_failure(course, options)
    if options["seed"] is None:
        raise BadUsage("add --seed K, with a seed that fails. Or name no test, to shrink the failure of the latest run")
    return shrinking.shrink(course, **options)


def _with_shown_failure(course: Course, options: dict[str, Any]) -> tuple[Course, dict[str, Any]]:
    """Return the course and the options that repeat the latest failure. Options that the user has typed stay."""
    from labs.debugger.cause import SCHEDULE
    from labs.runner.shown_failure import ShownFailure

    shown = ShownFailure.latest()
    source_of = click.get_current_context().get_parameter_source
    typed = {name: options[name] for name in options if source_of(name) == click.core.ParameterSource.COMMANDLINE}
    simplest = Path(shown.folder, SCHEDULE)
    is_same_run = typed.keys().isdisjoint({"seed", "episode", "patience"})
    saved = {
        "test": shown.test,
        "seed": shown.seed,
        "episode": shown.episode or None,
        "patience": shown.patience,
        "submission": Path(shown.submission) if shown.submission else None,
        "schedule": simplest if is_same_run and simplest.is_file() else None,
    }
    if shown.course and shown.course != str(course.file):
        course = choose(Path(shown.course))
    return course, options | saved | typed


@lab.command()
@click.argument("file", type=FOLDER, metavar="FILE")
@with_options("submission")
@click.option("--out", type=FOLDER, metavar="DIR", help="Folder for the trace, logs and history.")
def replay(course: Course, **options: Any) -> int:
    """Repeat a run that `lab shrink` has saved.

    Exit status: 1 if it still fails, 0 if it passes.
    """
    from labs.debugger import replaying

    return replaying.replay(course, **options)


@lab.command()
@click.argument("test", metavar="[TEST]", required=False)
@click.option("--seed", type=int, metavar="K", help="The seed of the run.  [default: 1]")
@with_options("submission", "episode")
@click.option("--schedule", type=EXISTING_FILE, metavar="FILE", help="A run that `lab shrink` or `save` has saved.")
@hidden_patience
def debug(course: Course, **options: Any) -> int:
    """Step forward and backward through a run of the simulation.

    \b
    lab debug           the failure that `lab test` has just shown
    lab debug kvpaxos::test_servers_in_a_storm --seed 17 --submission mine
    lab debug --schedule small.json --submission mine
    lab debug kvpaxos::test_basic --seed 3 < commands.txt     without a terminal, one command per line
    """
    from labs.debugger import debugging

    if options["test"] is None and options["schedule"] is None:
        course, options = _with_shown_failure(course, options)
    return debugging.debug(course, **options)


@lab.command(has_course=False)
@click.option("-n", "workers", type=click.IntRange(min=0), help="Tests to run at once.  [default: by the cores]")
@click.option("--seeds", type=click.IntRange(min=1), default=1, show_default=True, help="Seeds for each graded test.")
@click.option("--full", is_flag=True, help="Run all tests, as CI does.")
@click.option("--quick", is_flag=True, hidden=True)  # the default
def check(workers: int | None, seeds: int, full: bool, quick: bool) -> int:
    """Check this project: lint, types and tests.

    Without --full, it leaves out the long studies. Of the tests that start commands, real servers or a browser, it runs
    one for each command.
    """
    from labs import checking

    return checking.run(workers, seeds, quick or not full)


@lab.command(has_course=False)
@click.option("--out", type=FOLDER, metavar="DIR", help="Folder for the site.  [default: build/manual]")
@open_option
def manual(out: Path | None, opens: bool) -> int:
    """Build the manual as a site with search, which works offline.

    Exit status: 1 if a link is broken, or if docs/README.md does not list a page.
    """
    from labs import checking

    return checking.manual(out, opens)


@lab.command(short_help="Find changes of the reference that no test notices.", has_course=False)
@click.argument("targets", nargs=-1)
@click.option("--planted", "is_planted", is_flag=True, help="Try the mistakes in these tables.")
@click.option("--seeds", default=20, show_default=True, help="Run each test with N seeds.", metavar="N")
@click.option("--workers", default=2, show_default=True, help="Try N changes at once.", metavar="N")
@click.option("--sample", type=int, help="Try only N changes, chosen at random.", metavar="N")
@click.option(
    "--results", type=Path, default="runs/mutants.jsonl", show_default=True, help="The file of results.", metavar="FILE"
)
@click.option("--exit-zero", is_flag=True, help="Succeed even if no test notices a change.")
def mutants(**options: Any) -> int:
    """Make small changes to the reference solution, and check that a graded test notices each of them.

    \b
    lab mutants lab1                  all changes of a lab, by the rules in mutations.py
    lab mutants paxos --sample 50     some changes of a service
    lab mutants --planted TABLE.py    mistakes from a table like those of the labs

    The tests run in the simulation. All results are added to a file, and the same command continues an interrupted run.
    Changes that no test has to notice are listed in accepted.txt, each with its reason.
    """
    from labs.mistakes import mutation_testing

    return mutation_testing.run(mutation_testing.MutantsOptions(**options))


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
    lab mistakes                      all of them, in the simulation
    lab mistakes --sandbox            all of them, in the run that gives points
    lab mistakes lab1 --world both    one lab, in both worlds
    lab mistakes pbservice::B5        those that these tests must notice
    lab mistakes PX5 "promise"        a kind of mistake; a part of a name
    """
    from labs.mistakes import ordering, planting

    if order:
        course, labs = options.pop("course"), options.pop("targets")
        if any(options.values()):
            raise BadUsage("--order takes only the names of labs. Leave the other options out")
        return ordering.run(course, labs)
    return planting.run(planting.MistakesOptions(**options))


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
    lab freedoms lab1                 each alone, in the simulation
    lab freedoms lab1 --sandbox       those that fit together, in the run that gives points
    lab freedoms --edition mit2015    also those that only this course allows
    lab freedoms pause --seeds 20     a part of a name
    """
    from labs.mistakes import fairness

    return fairness.run(fairness.FreedomsOptions(**options))


@lab.command()
@click.argument("lab", metavar="LAB")
@click.option("--submission", type=FOLDER, default=OWN_CODE, metavar="DIR", help="The folder with your code.")
@click.option("--out", type=NEW_FILE, metavar="FILE", help="The archive to write.  [default: LAB.zip]")
def pack(course: Course, **options: Any) -> int:
    """Make the archive to hand in, and rehearse its grading.

    It contains the lab's folder, and all of your code that the lab imports. For a lab that has a command in lab.toml,
    it contains all of DIR. You get a warning for code that works here, but would not in grading.

    Exit status: 0 packed, 1 packed with warnings, 2 not packed.

    \b
    lab pack lab1 --submission mine      makes lab1.zip
    """
    from labs.archives import pack

    return pack.pack(course, **options)


@lab.command(has_course=False)
@click.argument("source", metavar="HANDOUT")
def update(source: str) -> int:
    """Bring newer tests and guides into this repository. Your own code stays as it is.

    HANDOUT is what your course has published: a folder, an archive, or the address of a git repository.
    """
    from labs.starter import update

    return update.update(source)


@lab.command()
def doctor(course: Course) -> int:
    """Check this machine, and show what is missing."""
    from rich.console import Console
    from rich.table import Table
    from rich.text import Text

    from labs.doctor import conclusion, examine

    table = Table("", "Found", "Consequence")
    findings = examine(click.echo)
    for finding in findings:
        table.add_row(finding.what, Text(finding.found, "green" if finding.good else "yellow"), Text(finding.follows))
    Console().print(table)
    click.echo(conclusion(findings))
    return PASSED


@lab.command(context_settings={"allow_interspersed_args": False, "ignore_unknown_options": True}, has_course=False)
@click.argument("words", nargs=-1, metavar="[NAME [OPTION]...]", type=click.UNPROCESSED)
def bench(words: tuple[str, ...]) -> int:
    """Measure the services, the simulation and the checker.

    The options after a name belong to that measurement; see for example `lab bench kvpaxos --help`. Without a name,
    all measurements run, and one page shows all results. Then the options are --peers, --rounds N, --json FILE and
    --html FILE.
    """
    from labs.benchmark.everything import run

    return run(words)


@lab.command(has_course=False)
@click.argument("files", type=click.Path(path_type=Path), metavar="FILE... or RUN", nargs=-1, required=True)
@click.option("--json", "json", is_flag=True, help="Print the result as JSON.")
@click.option("--html", type=NEW_FILE, metavar="FILE", help="Save a picture of the history as an HTML page.")
@click.option("--steps", type=click.IntRange(min=1), help=STEPS_HELP)
@click.option("--initial", metavar="VALUE", help="The value that each key starts with, spelled as in FILE, such as 0.")
@click.option("--verdict-only", is_flag=True, help="Do not explain what is wrong. This is faster.")
@course_options(hidden=True)
def linearizable(files: tuple[Path, ...], **options: Any) -> int:
    """Check whether a history is linearizable.

    A history is linearizable if a single server that does one operation at a time could have given the same answers.

    FILE has one operation per line, as JSON. If an operation has no answer, `return` is null or missing:

    \b
    {"client": "1", "op": "put", "key": "k", "value": "a", "call": 0.1, "return": 0.2}
    {"client": "2", "op": "append", "key": "k", "value": "b", "call": 0.1, "return": null}
    {"client": "1", "op": "get", "key": "k", "result": "ab", "call": 0.3, "return": 0.4}
    {"client": "2", "op": "cas", "key": "k", "value": ["ab", "c"], "result": true, "call": 0.5, "return": 0.6}
    {"client": "1", "op": "delete", "key": "k", "call": 0.7, "return": 0.8}
    {"client": "2", "op": "txn", "reads": {"k": null}, "writes": {"x": 1, "y": 2}, "call": 0.9, "return": 1.0}

    A write that certainly had no effect has "result": false. FILE may also be a JSON array, a log of Jepsen, or a
    history of Jepsen, Elle, Knossos, Maelstrom or Porcupine in EDN or JSON. Transactions are checked for strict
    serializability.

    RUN is the folder of a run of `lab test`, or its name in `runs`, such as `latest`. All its histories are checked. A
    lab with its own check uses that one.

    Exit status: 0 all are linearizable, 1 one is not, 2 one could not be checked, 3 stopped by --steps.
    """
    from labs.linearizability.files import judging
    from labs.support.runfolders import locate

    files = tuple(map(locate, files))
    first = files[0]
    is_run = not first.is_file() and (first.is_dir() or locate(paths.runs_folder() / first).is_dir())
    if is_run and len(files) == 1:
        if options["html"] or options["initial"] is not None or options["verdict_only"]:
            raise BadUsage("--html, --initial and --verdict-only are for files. Name a history.jsonl of this run")
        return judging.judge_run(chosen_course(), str(first), options["json"], options["steps"])
    for file in files:
        if file.is_dir():
            raise BadUsage(f"{file} is a folder. Name either files, or one run")
        if not file.exists():
            raise BadUsage(f"there is no file or run {file}")
    return judging.judge_files(files, judging.LinearizableOptions(**options))


@lab.command()
@click.argument("place", metavar="FILE or FOLDER")
@click.option("--server", "servers", multiple=True, metavar="NAME", help="Only events of this server or client.")
@click.option("--method", "methods", multiple=True, metavar="NAME", help="Only messages and operations with this name.")
@click.option(
    "--kind",
    "kinds",
    multiple=True,
    metavar="KIND",
    help="Only events of this kind (see the fourth column), or all of: message, operation, process, fault.",
)
@click.option("--key", metavar="KEY", help="Only events about this key.")
@click.option("--seq", type=int, metavar="N", help="Only events about this instance of agreement.")
@click.option("--view", type=int, metavar="N", help="Only events about this view.")
@click.option("--config", type=int, metavar="N", help="Only events about this configuration.")
@click.option("--value", "values", multiple=True, metavar="TEXT", help="Only events that contain this text or number.")
@click.option("--after", type=float, metavar="T", help="Only events from this second on.")
@click.option("--before", type=float, metavar="T", help="Only events until this second.")
@click.option("--brief", is_flag=True, help="Leave out arrivals, returns, and the harness's own calls.")
@click.option("--follow", is_flag=True, help="Print new events during the run. In a folder, follow the newest trace.")
@click.option("--causes", type=int, metavar="N", help="Only events that may have caused message #N.")
@click.option("--effects", type=int, metavar="N", help="Only events that message #N may have caused.")
@click.option("--shiviz", type=NEW_FILE, metavar="OUT", help="Write a log for ShiViz instead.")
@click.option("--perfetto", type=NEW_FILE, metavar="OUT", help="Write a trace for Perfetto instead.")
def trace(
    course: Course,
    place: str,
    follow: bool,
    causes: int | None,
    effects: int | None,
    shiviz: Path | None,
    perfetto: Path | None,
    **filters: Any,
) -> int:
    """Print the messages, operations, faults and logs of a run.

    FILE is a trace.jsonl. FOLDER is the folder of a test or a run, or the name of a run in `runs`.
    docs/students/traces.md describes the traces. --key, --seq, --view and --config look at the fields key, seq, viewnum
    and num. In a message of your own without such a field, they search all fields.

    \b
    lab trace runs/latest                                     the only trace, or a list of them
    lab trace runs/latest/kvpaxos/test_basic --brief          show one of them, shortened
    lab trace small/1 --server pb-1 --key k --after 2.5       events of pb-1 that are about k
    lab trace small/1 --causes 42                             everything that may have led to message #42
    """
    from labs.traces import printing
    from labs.traces.filters import TraceFilter

    filters["methods"] = tuple(method.lower() for method in filters["methods"])
    options = printing.TraceOptions(place, TraceFilter(**filters), follow, causes, effects, shiviz, perfetto, course)
    return printing.run(options)


@lab.command(hidden=True)
@click.argument("run", metavar="RUN")
@click.option("--json", "json", is_flag=True, help="Print the results as JSON.")
@click.option("--steps", type=click.IntRange(min=1), help=STEPS_HELP)
def recheck(course: Course, run: str, json: bool, steps: int | None) -> int:
    """The earlier name of `lab linearizable RUN`."""
    from labs.linearizability.files.judging import judge_run

    return judge_run(course, run, json, steps)


@lab.command()
@click.argument("run", metavar="[RUN or FILE]", default="latest")
@open_option
def show(course: Course, run: str, opens: bool) -> int:
    """Show a run in the browser, with a picture of each failure.

    RUN is its folder, or its name in `runs`. Without one, show the latest run. FILE is a single trace.
    """
    from labs.report import showing

    return showing.show(run, opens, course)


@lab.command(has_course=False)
@open_option
def demo(opens: bool) -> int:
    """Show a mistake that the tests of 2015 miss, and how ours find it.

    It puts the mistake into a copy of a reference solution, in runs/demo, and runs `lab test` on this copy.
    It uses the usual rules, whatever your course or edition is.
    """
    from labs.mistakes import demo

    return demo.run(opens)


# In a student's repository, remove the commands whose code is not there.
for name, part in STAFF.items():
    if not (Path(__file__).parent / part).exists():
        del lab.commands[name]


def main() -> NoReturn:
    """Run the command. Errors in its arguments are reported in one line."""
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="backslashreplace")  # do not fail if the terminal cannot show a character
    try:
        status = lab.main(standalone_mode=False)
        sys.stdout.flush()
    except click.ClickException as error:
        _fail(error.format_message())
    except BadUsage as error:
        _fail(str(error))
    except (click.Abort, KeyboardInterrupt):
        sys.exit(INTERRUPTED)
    except OSError as error:
        if error.errno != errno.ENOSPC:
            raise
        _flush_or_discard_output()
        _fail(f"cannot write: {error.strerror}")
    sys.exit(status)


def _flush_or_discard_output() -> None:
    """Write as much output as possible, and discard the rest. Otherwise Python would try again at its exit."""
    try:
        sys.stdout.flush()
    except OSError:
        discard(sys.stdout.fileno())


def _fail(text: str) -> NoReturn:
    """Print an error message, and exit."""
    from labs.support.text import printable

    print(f"lab: {printable(text)}", file=sys.stderr)  # the text may contain names from a submission
    sys.exit(BAD_USAGE)
