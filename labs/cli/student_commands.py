"""The commands that students use every day."""

from functools import partial
from pathlib import Path
from typing import Any

import click

from labs.cli.debugging_commands import record_for_report
from labs.cli.root_command import lab
from labs.cli.shared_options import language_option, open_option
from labs.course import Course
from labs.runner.options import DEFAULT_SUBMISSION, DURATION, FOLDER, NEW_FILE, TestOptions, with_options
from labs.support import disk_space, paths, shell_words
from labs.support.exit_status import EXIT_PASSED, BadUsage
from labs.support.gc_tuning import gc_freeze_after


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
@disk_space.raising_disk_full()
def test(lists: bool, watch: bool, seconds: float | None, **options: Any) -> int:
    """Run the graded tests.

    Name labs, suites, checkpoints or files. Without a name, all labs are tested. After `::`, you can add a stage, a
    part, a rule or a test, as in lab1::stage2, lab1::A, pbservice::B5 or viewservice::test_first_backup. A part
    with a plus, such as A+, has the tests that the original course lacked.

    \b
    Simulate the tests of one stage:
      lab test lab1::stage1 --submission mine --world sim
    Simulate the tests again after each save:
      lab test lab1 --submission mine --world sim --watch
    Test in real processes, which gives the points:
      lab test lab1 --submission mine
    Test the archive that was handed in, as grading does:
      lab test lab1 --submission lab1.zip --sandbox
    List the stages and tests:
      lab test lab1 --list
    Choose a test by its title or a part of it:
      lab test viewservice -k "First backup"
    Try a thousand schedules:
      lab test viewservice --world sim --seeds 1000
    Repeat one of them:
      lab test viewservice --world sim --seed 1742
    Look for rare failures for five minutes:
      lab test viewservice --world sim --for 5m
    """
    chosen = TestOptions(**options)
    if lists:
        from labs.catalogue.selection import titles
        from labs.runner.selected_tests import select_for

        click.echo("\n".join(titles(chosen.course, select_for(chosen))))
        return EXIT_PASSED
    if watch and seconds:
        raise BadUsage("choose either --watch or --for")
    if paths.is_handout():
        from labs.starter import handout_notices

        handout_notices.show(options["course"], options["targets"], options["submission"])
    if watch:
        from labs.watch import watch_mode

        return watch_mode.watch(chosen)
    with gc_freeze_after():
        if chosen.world == "sim" and not seconds:
            from labs.simulation import worker_pool

            worker_pool.prestart_worker()
        from labs.machine import machine_limits
        from labs.screen import run_command, search_command
    machine_limits.economize()

    def simplify_failure(*arguments: Any, **keywords: Any) -> Any:
        """Look for a simpler run with the same failure. The runner calls this with the arguments of `simplify`."""
        from labs.debugger.auto_shrink import simplify  # a run that passes need not import the debugger

        return simplify(chosen, *arguments, **keywords)

    if seconds:
        return search_command.search(chosen, seconds, simplify_failure)
    return run_command.run(chosen, simplify_failure)


@lab.command()
@click.argument("run", metavar="[RUN or FILE]", default="latest")
@open_option
def show(course: Course, run: str, opens: bool) -> int:
    """Show a run in the browser, with a picture of each failure.

    For a failure in the simulation, it also shows your code, variables and prints. Run it before you change your code.

    RUN is its folder, or its name in `runs`. Without one, show the latest run. FILE is a single trace.
    """
    from labs.report import show_command
    from labs.support.run_pruning import forget_usage

    try:
        return show_command.show(run, opens, course, partial(record_for_report, course=course))
    finally:
        forget_usage(Path(run))  # a report may be deep inside the folder of a run


@lab.command()
@click.argument("name", metavar="LAB")
@click.argument("folder", type=FOLDER, metavar="DIR")
@language_option
def new(course: Course, name: str, folder: Path, language: Any) -> int:
    """Make a starting point for a lab: the assignment and a skeleton.

    An older skeleton, or one in the other language, is replaced unless you have changed its code. A lab that you have
    begun only gets back its missing given files, such as roles.py.

    \b
    Make mine/lab1_pbservice:
      lab new lab1 mine
    See which file to write first:
      lab test lab1 --submission mine
    """
    from labs import starter
    from labs.support.paths import command

    if restored := starter.restore_given(course, name, folder, language):
        click.echo(f"Restored {', '.join(map(str, restored))}. Your own code is unchanged.")
        return EXIT_PASSED
    package = starter.new(course, name, folder, language)
    page = package / "README.md"
    click.echo(
        f"Created {package}. Start with {page if page.is_file() else 'your assignment'}. "
        f"Then run {command()} test {name} --submission {shell_words.quote(str(folder))} --world sim"
    )
    return EXIT_PASSED


@lab.command()
@click.argument("lab", metavar="LAB")
@click.option("--submission", type=FOLDER, default=DEFAULT_SUBMISSION, metavar="DIR", help="The folder with your code.")
@click.option("--out", type=NEW_FILE, metavar="FILE", help="The archive to write.  [default: LAB.zip]")
def pack(course: Course, **options: Any) -> int:
    """Make the archive to hand in, and rehearse its grading.

    It contains the lab's folder, and all of your code that the lab imports. For a lab that has a command in lab.toml,
    it contains all of DIR. You get a warning for code that works here, but would not in grading.

    Exit status: 0 packed, 1 packed with warnings, 2 not packed.

    \b
    Make lab1.zip:
      lab pack lab1 --submission mine
    """
    from labs.archives import pack

    return pack.pack(course, **options)


@lab.command(has_course=False)
@click.argument("source", metavar="[HANDOUT]", default="")
def update(source: str) -> int:
    """Bring newer tests and guides into this repository. Your own code stays as it is.

    HANDOUT is what your course has published: a folder, an archive, or the address of a git repository. Without it,
    the command only repairs: it resolves conflicts with the course's files, and restores missing given files.

    Exit status: 0 done, 1 conflicts in your own work remain, 2 not updated.
    """
    from labs.update import update_command

    return update_command.update(source)
