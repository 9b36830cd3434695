"""Take the screenshots of the report in `docs/pictures`: `python -m docs.tools.screenshots`. Needs Chromium.

They show a real failure: the script plants a mistake in a copy of lab 1, runs its tests, and opens the report.
"""

import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Final

from playwright.sync_api import Browser, Page

from labs.course import mistakes
from labs.report.browser import MISSING, chromium, program, settle, until
from labs.report.gathering import gather
from labs.report.page import page
from labs.traces import events
from tests.traces.made_up import made_up

ROOT: Final = Path(__file__).parents[2]
FOLDER: Final = ROOT / "docs" / "pictures"
MISTAKE: Final = "Gets do not ask the backup"
TESTS: Final = "old_primary_serves_no_gets or get_after_put or basic_fail"
LIMIT: Final = 300_000
"""The maximum size of a screenshot, in bytes."""
SIZE: Final = (1280, 860)
TALL: Final = (1280, 1100)
"""There is room for the story and all lanes below it."""
MANY: Final = 100_000


def failing_run(folder: Path, world: str) -> Path:
    """Run the tests of lab 1 with the mistake, and return the report."""
    (mistake,) = (each for each in mistakes.load(ROOT / "tests/graded/lab1/mistakes/lab1.py") if each.name == MISTAKE)
    if not (folder / "mine").exists():
        mistakes.plant(mistake, ROOT / "lab1_pbservice", folder / "mine")
    words = [
        "test",
        "pbservice",
        "-k",
        TESTS,
        "--world",
        world,
        "--submission",
        folder / "mine",
        "--out",
        folder / world,
    ]
    command = [sys.executable, "-m", "labs", *map(str, words)]
    subprocess.run(command, cwd=ROOT, check=False, stdout=subprocess.DEVNULL)
    report = folder / world / "report.html"
    report.write_text(report.read_text().replace(f"{folder}/", ""))  # the temporary folder means nothing to a reader
    return report


def made_up_run(folder: Path) -> Path:
    """Write the report of a long made-up trace, and return it."""
    trace = folder / "trace.jsonl"
    events.write(trace, *made_up(MANY))
    file = folder / "many.html"
    file.write_text(page(gather(trace)))
    return file


def picture(
    browser: Browser,
    name: str,
    file: Path,
    scheme: str = "light",
    size: tuple[int, int] = SIZE,
    prepare: Callable[[Page], None] = lambda _: None,
) -> None:
    """Open the report, prepare the page, and take a screenshot of its visible part."""
    opened = browser.new_page(viewport={"width": size[0], "height": size[1]}, color_scheme=scheme)  # type: ignore[arg-type]
    opened.goto(file.as_uri())
    opened.evaluate("report.ready")
    prepare(opened)
    settle(opened)
    target = FOLDER / name
    opened.screenshot(path=target, quality=70 if target.suffix == ".jpeg" else None)
    opened.close()
    if target.stat().st_size > LIMIT:
        raise SystemExit(f"{target} is too large: {target.stat().st_size:,} bytes. The limit is {LIMIT:,}.")
    print(f"{target.relative_to(ROOT)}: {target.stat().st_size:,} bytes")


def the_failure(opened: Page) -> None:
    """Open the failed test that docs/students/report.md explains."""
    opened.get_by_role("link", name="Old primary does not serve Gets (").click()
    until(opened, lambda: opened.evaluate("report.diagram?.trace.length > 0"), "the picture of the failure")
    opened.evaluate("report.ready")


def the_message(opened: Page) -> None:
    """Select the wrong answer, so that the events before and after it are highlighted."""
    the_failure(opened)
    opened.evaluate("report.diagram.toFailure(); report.diagram.select(report.diagram.state.culprit.call.replied)")


def whole_run(opened: Page) -> None:
    """Show the whole run, without the text around the picture."""
    opened.evaluate("report.diagram.fit()")
    opened.add_style_tag(content=".account, .command, .files { display: none; }")


def main() -> None:
    """Take all screenshots."""
    if not program():
        raise SystemExit(MISSING)
    FOLDER.mkdir(exist_ok=True)
    (ROOT / "runs").mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="for-pictures-", dir=ROOT / "runs") as place:
        folder = Path(place)
        real, simulated, many = failing_run(folder, "process"), failing_run(folder, "sim"), made_up_run(folder)
        with chromium() as browser:
            picture(browser, "report-overview.png", simulated)
            picture(browser, "report-failure.png", real, size=TALL, prepare=the_failure)
            picture(browser, "report-message-dark.png", simulated, "dark", TALL, the_message)
            picture(browser, "report-many.jpeg", many, prepare=whole_run)


if __name__ == "__main__":
    main()
