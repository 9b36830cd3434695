"""What all subcommands of `lab` share: the choice of the course, and a help that has headings."""

import os
import sys
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import click

from labs.course import ENVIRONMENT_VARIABLE, Course, activate_course, editions, inherited_course, parameter_validation
from labs.runner.options import FOLDER
from labs.support import paths
from labs.support.exit_status import EXIT_BROKEN_PIPE, BadUsage, redirect_to_devnull


def course_options[C: Callable[..., Any]](hidden: bool) -> Callable[[C], C]:
    """Return a decorator that adds `--edition` and `--course`."""
    option = partial(click.option, is_eager=True, expose_value=False, callback=_choose, hidden=hidden)
    edition = option("--edition", metavar="NAME", help="For staff: the rules and tests of eecs491 or mit2015, or none.")
    course = option(
        "--course",
        type=FOLDER,
        help=f"For staff: a course.toml, or the folder of your own lab. You can also set {ENVIRONMENT_VARIABLE}.",
    )
    return lambda command: edition(course(command))


def _choose(context: click.Context, option: click.Parameter, value: Any) -> None:
    """Choose the course that `--edition` or `--course` names. Raises `BadUsage` if the user has given both options."""
    if not value:
        return
    first_option = context.meta.setdefault("course from", option.name)
    if first_option != option.name:
        raise BadUsage('choose either --course or --edition. Your course.toml can have a line edition = "NAME"')
    if option.name != "edition":
        activate_course(value)
    elif value == "none":  # for a handout or a grading folder that remembers an edition
        os.environ.pop(ENVIRONMENT_VARIABLE, None)
    else:
        activate_course(editions.file_of(value))


def names_course() -> bool:
    """Whether the running command has `--edition` or `--course`."""
    return "course from" in click.get_current_context().meta


def chosen_course() -> Course:
    """Return the course that the options or the environment name, or else the default one. Raises `BadUsage`."""
    path = os.environ.get(ENVIRONMENT_VARIABLE)
    # `activate_course` makes the path in this variable absolute, because child processes may start in another folder.
    return activate_course(Path(path)) if path else inherited_course()


class Subcommand(click.Command):
    """A subcommand of `lab`. With `has_course`, its function gets the chosen course as the argument `course`.

    `headings` groups the options in the help. It maps each heading to the flags below it, separated by spaces.
    """

    def __init__(
        self, *args: Any, has_course: bool = True, headings: Mapping[str, str] | None = None, **kwargs: Any
    ) -> None:
        super().__init__(*args, **kwargs)
        self.has_course = has_course
        self.headings = headings or {}
        if has_course:
            add_course_options = course_options(hidden=True)  # `lab --help` shows these options once for all commands
            add_course_options(self)

    def get_help(self, ctx: click.Context) -> str:
        """Return the help. Its examples begin with the command that the user has to type, such as `./lab`."""
        return super().get_help(ctx).replace("\n    lab ", f"\n    {paths.command()} ")

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the options below their headings."""
        if not self.headings:
            super().format_options(ctx, formatter)
            return
        rows_by_flag = {flag: option.get_help_record(ctx) for option in self.params for flag in option.opts}
        for heading, flags in self.headings.items():
            with formatter.section(heading):
                rows = [rows_by_flag[flag] for flag in flags.split()]
                formatter.write_dl([row for row in rows if row])  # a hidden option has no row

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse the arguments. If the argument LAB is missing, the error message lists the labs of the course."""
        try:
            return super().parse_args(ctx, args)
        except click.MissingParameter as error:
            if error.param is None or error.param.metavar != "LAB":
                raise
            course = chosen_course()
            names = ", ".join(lab.name for lab in course.main_labs or course.labs)
            raise BadUsage(f"`lab {self.name}` needs the name of a lab. Choose one of {names}") from None

    def invoke(self, ctx: click.Context) -> Any:
        """Call the command's function, with the chosen course if `has_course` is true."""
        if self.has_course:
            course = ctx.params["course"] = chosen_course()
            for warning in parameter_validation.warnings(course):
                click.echo(f"Warning: {course.file}: {warning}", err=True)
            _accept_archive_as_submission(course, ctx)
            _accept_package_as_submission(course, ctx.params)
        return super().invoke(ctx)


def _accept_archive_as_submission(course: Course, context: click.Context) -> None:
    """If `--submission` names a file, unpack it, and give the command the folder instead."""
    given = context.params.get("submission")
    if not given or not os.path.isfile(given):
        return
    from labs.archives import submission_option, unpacking

    if context.command.name == "pack" or context.params.get("watch"):
        raise BadUsage(f"{given} is a file. For lab pack and --watch, name the folder in which you edit your code")
    if not unpacking.is_archive(given):
        raise BadUsage(f"{given} is neither a folder nor an archive. Name the folder of a submission, or its .zip")
    context.params["submission"] = submission_option.unpack(course, given)


def _accept_package_as_submission(course: Course, params: dict[str, Any]) -> None:
    """Correct `params` if `--submission` names the package of one lab, such as `mine/lab1_pbservice`.

    The submission is then the parent folder, `mine`. If the user has named no tests, those of this package are chosen.
    """
    given = params.get("submission")
    if not given or params.get("sandbox"):  # a sandbox must expose only the folder that the user has named
        return
    from labs.course.submission import enclosing_submission

    if parent_folder := enclosing_submission(course, given):
        params["submission"] = parent_folder
        if params.get("targets") == ():
            params["targets"] = (os.path.basename(os.path.abspath(given)),)


class LabCommand(click.Group):
    """The `lab` command. `sections` groups the names of the subcommands in the help."""

    command_class = Subcommand

    def __init__(self, *args: Any, sections: Mapping[str, Sequence[str]], **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.sections = sections

    def invoke(self, ctx: click.Context) -> Any:
        """Run the subcommand. End quietly if nobody reads the output any more, as in `lab test | head`.

        In that case, click itself would exit with status 1, as if a test had failed.
        """
        try:
            return super().invoke(ctx)
        except BrokenPipeError:
            redirect_to_devnull(sys.stdout.fileno())
            return EXIT_BROKEN_PIPE

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the commands, with their whole summaries, and then the options."""
        for title, names in self.sections.items():
            # A handout has no commands for staff.
            available = [name for name in names if name in self.commands and not self.commands[name].hidden]
            if available:
                with formatter.section(title):
                    rows = [(name, self.commands[name].get_short_help_str(limit=200)) for name in available]
                    formatter.write_dl(rows)
        click.Command.format_options(self, ctx, formatter)
