"""Solutions that have only the first stages of a lab. Their code asks `STAGE` before it does what a stage adds.

`python -m tests.stages.solutions LAB STAGE DIR [EDITION]` writes one into DIR, for `lab test --submission DIR`.
"""

import re
import sys
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from labs import starter
from labs.catalogue.graded_item import GradedItem
from labs.course import Course, editions, read_course
from labs.runner.options import TestOptions as Options
from labs.runner.sim_jobs import job_for
from labs.simulation.worker_pool import SimWorker
from labs.support.files import copy_all, glob_files

HERE = Path(__file__).parent
LABS = ["lab1", "lab2", "lab3"]
EDITIONS = ["", "eecs491", "mit2015"]


def course_of(edition: str = "") -> Course:
    return read_course(str(editions.file_of(edition)) if edition else "")


def write_solution(course: Course, name: str, stage: int, folder: Path) -> None:
    """Write a lab's skeleton with the code of the stages up to `stage`. Stage 0 is the skeleton alone."""
    lab = course.known[name]
    files = starter.starting_files(course, lab)
    if stage:
        files |= glob_files(HERE / "solution" / lab.package)
        files |= glob_files(HERE / course.settings.edition / lab.package)
    copy_all(files, folder / lab.package)
    (folder / lab.package / "stage.py").write_text(f"STAGE: int = {stage}\n")


def failures_in(
    items: Iterable[GradedItem], course: Course, lab: str, stage: int, folder: Path, seeds: Sequence[int]
) -> Iterator[str]:
    """Yield the failures of the solution that has the stages up to `stage`, in these tests."""
    write_solution(course, lab, stage, folder)
    options = Options(course=course, submission=folder, world="sim")
    with SimWorker() as worker:
        for item in items:
            *_, last = worker.run(job_for(item, options, seeds, until_failure=True, digests=False, failed_twice=False))
            assert last.finding.cause not in ("crash", "not loaded"), last.message
            if last.status != "passed":
                yield f"{item.key}: {last.message}"


def sections(course: Course, lab: str, folder: Path) -> list[str]:
    """Write a lab's assignment into a folder, and return its sections about stages."""
    return sections_of((starter.new(course, lab, folder) / "README.md").read_text())


def sections_of(text: str) -> list[str]:
    """Return the sections of an assignment about stages, from after the word "Stage" in their headings."""
    return [section.partition("\n## ")[0] for section in text.split("\n## Stage ")[1:]]


def stages_of_rules(texts: Iterable[str]) -> dict[str, int]:
    """Return the stage that states each rule. `texts` are the `sections` of an assignment."""
    stage_of: dict[str, int] = {}
    for number, section in enumerate(texts, start=1):
        for rule in re.findall(r"^- \*\*([A-Z]\d+)\.\*\*", section, re.MULTILINE):
            assert rule not in stage_of, f"rule {rule} stands twice"
            stage_of[rule] = number
    return stage_of


if __name__ == "__main__":
    write_solution(course_of(*sys.argv[4:]), sys.argv[1], int(sys.argv[2]), Path(sys.argv[3]))
