"""A pytest plugin of `lab test` that builds the submission before any test or worker starts."""

from collections.abc import Sequence

import pytest
from rich.text import Text

from labs.course.manifest import Suite
from labs.runner.display import Reporter
from labs.runner.pytest_plugin import RUNNER_KEY
from labs.support.text import printable


class PrebuildPlugin:
    """Builds each lab, and reports a failed build at once.

    The tests of a lab whose build failed still get results. They print nothing, so the user sees the error only once.
    """

    def __init__(self, suites: Sequence[Suite], reporter: Reporter) -> None:
        self._suites = suites
        self._reporter = reporter

    @pytest.hookimpl(trylast=True)
    def pytest_configure(self, config: pytest.Config) -> None:
        """Build each lab. This runs after the sandbox is prepared. Workers inherit the results."""
        runner = config.stash[RUNNER_KEY]
        lab_of_package = {suite.package: suite.lab for suite in self._suites}
        for package, lab in lab_of_package.items():
            for world in runner.options.worlds:
                program = runner.programs.get(package, world, self._say)
                if program.error:
                    break
            if program.hint:
                self._say(program.hint, "yellow")
            if program.warning:
                self._say(f"Warning: {program.warning}", "yellow")
            if program.error:
                first_line, _, rest = program.error.partition("\n")
                self._say(f"No test of {lab} can run, because {first_line}", "bold red")
                self._say(rest)
                self._reporter.unbuilt |= {suite.name for suite in self._suites if suite.package == package}

    def _say(self, text: str, style: str = "") -> None:
        if text:
            self._reporter.console.print(Text(printable(text), style), soft_wrap=True)
