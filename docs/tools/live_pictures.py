"""Take the screenshots of the students' guides that show the panel in the middle of an experiment. Needs Chromium.

python -m docs.tools.live_pictures [NAME...]
"""

import re
import signal
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from playwright.sync_api import Browser, ViewportSize

from labs.course import inherited_course
from labs.live.layouts import load_layout
from labs.report.headless_browser import NOT_INSTALLED_MESSAGE, chromium, find_executable

FOLDER: Final = Path(__file__).parents[1] / "pictures"
SIZE: Final[ViewportSize] = {"width": 1280, "height": 900}
TIMEOUT: Final = 60_000
"""Milliseconds."""
SETTLING: Final = 700
"""Milliseconds until the panel shows the result of the last step."""


@dataclass(frozen=True, slots=True)
class Scene:
    """A screenshot that is taken in the middle of an experiment."""

    name: str
    lab: str
    experiment: str
    steps: int
    """How many steps of the experiment are carried out before the screenshot."""
    look: str
    """A script that selects and opens parts of the panel."""
    dark: bool = False


SCENES: Final = (
    Scene("live-lab1", "lab1", "late-message", 3, "panel._select({link: 'pb-1 pb-2'})"),
    Scene("live-lab2", "lab2", "minority", 5, "panel._tab('history'); panel._select({server: 'kv-0'})"),
    Scene("live-lab3", "lab3", "stopped-handover", 6, "panel._tab('console')"),
    Scene("live-raft", "raft", "figure-8", 10, "panel._tab('console')"),
    Scene("live-diagram", "lab1", "failover", 4, "panel._tab('diagram')", dark=True),
)


def main(names: list[str]) -> None:
    """Take the named screenshots, or all."""
    if not find_executable():
        raise SystemExit(NOT_INSTALLED_MESSAGE)
    FOLDER.mkdir(exist_ok=True)
    with chromium() as browser:
        for scene in SCENES:
            if not names or scene.name in names:
                take(browser, scene)


def take(browser: Browser, scene: Scene) -> None:
    """Carry out the steps of a scene in a new session, and take its screenshot."""
    command = [sys.executable, "-m", "labs", "up", scene.lab, "--web"]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True) as session:
        assert session.stdout
        url = next(found[0] for line in session.stdout if (found := re.search(r"http://127\S+", line)))
        page = browser.new_page(viewport=SIZE, color_scheme="dark" if scene.dark else "light")
        page.set_default_timeout(TIMEOUT)
        page.goto(url)
        page.wait_for_selector(".node")
        (experiment,) = (
            each for each in load_layout(inherited_course(), scene.lab).experiments if each.name == scene.experiment
        )
        for step in experiment.steps[: scene.steps]:
            page.evaluate("(line) => panel._do(line)", step.line)
        page.evaluate(scene.look)
        page.wait_for_timeout(SETTLING)
        page.screenshot(path=FOLDER / f"{scene.name}.png")
        page.close()
        session.send_signal(signal.SIGTERM)
    print(FOLDER / f"{scene.name}.png")


if __name__ == "__main__":
    main(sys.argv[1:])
