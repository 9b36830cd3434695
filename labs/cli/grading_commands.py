"""The commands with which staff grade a class."""

from collections.abc import Callable
from typing import Any

import click

from labs.cli.root_command import lab
from labs.cli.shared_options import EXISTING_FILE, EXISTING_FOLDER
from labs.runner.options import FOLDER, NEW_FILE, TypedPath, with_options
lazy import labs.grade.regrade as regrade_command
lazy from labs.grade import deadline_options, grade_command, regrade_tasks
lazy from labs.grade.running import grader


def grading_options(command: Callable[..., int]) -> Callable[..., int]:
    """Add the options that `grade` and `regrade` share."""
    options = (
        click.option(
            "-n",
            "at_once",
            type=click.IntRange(min=1),
            metavar="AT_ONCE",
            help="Grade this many submissions in parallel.  [default: as many as this machine can run]",
        ),
        click.option(
            "--workers",
            type=click.IntRange(min=1),
            metavar="N",
            help="Run this many tests of each submission in parallel.  [default: more while cores are idle]",
        ),
        click.option(
            "--seconds",
            type=click.FloatRange(min=0, min_open=True),
            help="Time limit for a submission in seconds.  [default: 3600]",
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
        click.option(
            "--late-penalty", metavar="POINTS", help="What a day late costs: 5, 10% (of the maximum) or 10%earned."
        ),
        click.option("--late-days", metavar="N", help="Work that is more days late gives no points."),
        click.option("--handed-in", metavar="TIME", help="When this work was handed in, if the download does not say."),
    )
    for option in reversed(options):
        command = option(command)
    return command


def _names_course() -> bool:
    return "course from" in click.get_current_context().meta


@lab.command(
    headings={
        "Every time": "--out --lab --roster --column --dry-run",
        "Late work": "--due --late-penalty --late-days --handed-in",
        "Which tests, and how often": "--tests -k --original --reference --repeat --until-confident --policy",
        "Machines and limits": "-n --workers --cluster --seconds --patience --limits --no-sandbox",
        "In an autograder": "--gradescope --github",
    }
)
@click.argument("sources", nargs=-1, type=TypedPath(readable=False), metavar="[SUBMISSION]...")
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
@click.option(
    "--roster",
    "rosters",
    multiple=True,
    type=EXISTING_FILE,
    metavar="FILE",
    help="Roster or gradebook, as CSV or .xlsx. Give it again to add a table, such as that of the teams.",
)
@click.option("--column", metavar="NAME", help="Column of the roster for the points.  [default: that of the lab]")
@click.option("--dry-run", is_flag=True, help="Only show the matches, days late, the column and a rough time.")
@with_options("keyword", "original", "repeat", "until_confident", "policy", "patience", "reference")
@grading_options
@click.option("--gradescope", type=NEW_FILE, metavar="FILE", help="Save the results of one submission for Gradescope.")
@click.option("--github", is_flag=True, help="Report one submission's points to GitHub Actions or Classroom 50.")
def grade(**options: Any) -> int:
    """Grade a class: folders, archives, or a folder that contains them.

    \b
    A folder of submissions, some submissions, or those in the column `path` of a roster:
      lab grade submissions/ --out grades --lab lab1
      lab grade alice.zip bob/ --out grades
      lab grade --roster class.csv --out grades --lab lab1

    If grading was interrupted, the same command continues it. Submissions that have changed are graded again. Exit
    status: 0 all grades are final, 2 bad usage or a full disk, 3 pending grades or warnings, 130 interrupted.
    docs/staff/grading.md is the guide, and docs/reference/grading.md describes the files.
    """
    for name in "policy", "patience":
        if click.get_current_context().get_parameter_source(name) is click.core.ParameterSource.DEFAULT:
            del options[name]  # a grading folder remembers its own value
    deadline = deadline_options.DeadlineOptions(*map(options.pop, ("due", "late_penalty", "late_days")))
    resources = grader.GradingResources.taken_from(options)
    return grade_command.grade(
        grade_command.GradeOptions(resources=resources, deadline=deadline, names_course=_names_course(), **options)
    )


@lab.command(
    headings={
        "Which students and tests": "--student --team -k --only --dry-run",
        "After a change of tests or points": "--points --best --tests --reference",
        "Manual corrections": "--add --reason --corrections --gradebook --accept",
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
@with_options("keyword", "reference")
@click.option(
    "--only",
    multiple=True,
    type=click.Choice(["failed", "inconclusive", "not-run", "outdated"]),
    metavar="RESULT",
    help="Only the tests that are `failed`, `inconclusive` or `not-run`, or whose result is `outdated` by a change.",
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
@click.option(
    "--accept",
    type=click.Choice(["choices", "grade", "match", "missing-labs", "results", "times", "zero"]),
    metavar="WHAT",
    help="Answer a question: grade despite a handout's other `choices` or `missing-labs`, trust the roster's "
    "`times`, confirm a `zero`, a `match` or `results`, or make a student's `grade` final as it is.",
)
@click.option("--hand-ins", is_flag=True, help="Only list the attempts and the extension of each student.")
@click.option("--choose", type=click.IntRange(min=1), metavar="NUMBER", help="Let this attempt of the student count.")
@click.option("--extension", metavar="DAYS|TIME", help="Give the student or team a later due date. 0 removes it.")
@click.option("--extensions", type=EXISTING_FILE, metavar="FILE", help="A table of extensions and times of attempts.")
@click.option(
    "--tests", type=EXISTING_FOLDER, metavar="DIR", help="Add these hidden tests, or name their new location."
)
@grading_options
def regrade(**options: Any) -> int:
    """Grade some submissions or tests again.

    DIR is the folder with the results of `lab grade`. The new files also show the old points. Without --student, -k
    and --only, the class gets today's tests and points.

    \b
    Test one student's work again, or only the inconclusive tests:
      lab regrade grades --student alice
      lab regrade grades --only inconclusive
    See whose grade would change:
      lab regrade grades -k test_primary_failure --dry-run
    After a change of course.toml:
      lab regrade grades --points
    Correct a grade:
      lab regrade grades --student alice --add -10% --reason "no report"
    Let Alice's first attempt count:
      lab regrade grades --student alice --choose 1
    """
    course, out, dry_run, tests, sandbox = map(options.pop, ("course", "out", "dry_run", "tests", "sandbox"))
    resources = grader.GradingResources.taken_from(options | {"sandbox": sandbox})
    task = regrade_tasks.parse(options)
    return regrade_command.regrade(
        regrade_command.RegradeOptions(course, out, resources, task, dry_run, tests, _names_course())
    )
