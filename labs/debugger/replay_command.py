"""`lab replay`: repeat a saved run exactly, and show its choices and its result."""

from pathlib import Path
from typing import Final

from rich.console import Console

from labs.course import Course
from labs.debugger.auto_shrink import SCHEDULE_FILE
from labs.debugger.schedule_files import CHANGED_RUN_NOTE, Schedule, describe_counts, listing, replay_command
from labs.runner import repeat_commands
from labs.runner.code_versions import CodeVersions
from labs.runner.failure_artifacts import save_artifacts, save_how_to_repeat
from labs.runner.failures import failure_of
from labs.runner.options import TestOptions
from labs.support.exit_status import EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_PASSED, BadUsage
from labs.support.files import is_empty
from labs.support.paths import display_path

EXIT_CODES: Final = {
    "passed": EXIT_PASSED,
    "failed": EXIT_FAILED,
    "error": EXIT_FAILED,
    "inconclusive": EXIT_INCONCLUSIVE,
}


def replay(course: Course, file: Path, submission: Path | None = None, out: Path | None = None) -> int:
    """Run the schedule, and show its choices and its result. Return the exit status. Raises `BadUsage`.

    If `out` is given, save the trace, the logs and the history there.
    """
    schedule = Schedule.read(file)
    item = schedule.item(course)
    if out is not None and out.exists() and (not out.is_dir() or not is_empty(out)):
        raise BadUsage(f"--out {out} is not empty. Choose a new or empty folder")
    options = TestOptions(course=course, submission=submission, patience=schedule.patience)
    code = CodeVersions(course, submission).of(item)
    outcome = schedule.replay(course, submission, out)
    console = Console(highlight=False, markup=False, soft_wrap=True)
    console.print(f"{item.suite.name}: {item.grade.title}")
    console.print(f"seed {schedule.seed}, with these choices: {describe_counts(outcome.sim.choices)}\n")
    console.print(listing(outcome.sim.choices))
    if outcome.sim.digest == schedule.digest:
        console.print("\nThis is exactly the run that was saved.")
    elif schedule.about_go(outcome):
        console.print("\nThis is not the run that was saved.")
    else:
        console.print(f"\n{CHANGED_RUN_NOTE}")
    if go_warning := schedule.about_go(outcome):
        console.print(go_warning)
    failure = failure_of(item, outcome)
    if out is not None:
        folder = out / str(schedule.seed)
        save_artifacts(item, outcome, folder)
        if outcome.status == "failed":
            schedule.write(folder / SCHEDULE_FILE)
            again = f"{replay_command(file, submission)} --out NEW_FOLDER"
            save_how_to_repeat(item, outcome, options, code, folder, replay=again)
    if outcome.status == "passed":
        if schedule.failure:
            console.print(f"It passes. When it was saved, it failed:\n{schedule.failure}")
        else:
            console.print("It passes. It also passed when it was saved.")
        if schedule.failure and outcome.sim.digest != schedule.digest:
            console.print("\nChanged code can take another path, and still be wrong. To look for another failure:")
            console.print(f"search  {repeat_commands.search(item, options)}")
        return EXIT_PASSED
    logs = [f"\n{name} wrote\n{tail}" for name, tail in failure.logs.items()]
    stuck = f"\n{failure.hang_report}" if failure.hang_report else ""
    parts = [f"{outcome.status}: {failure.message}", failure.where, stuck, *logs]
    console.print("\n".join(part for part in parts if part))
    if out is not None:
        console.print(f"\nfiles   {display_path(out / str(schedule.seed))}")
    return EXIT_CODES[outcome.status]
