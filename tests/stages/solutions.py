"""Solutions that have only the first stages of a lab. Their code asks `STAGE` before it does what a stage adds.

`python -m tests.stages.solutions LAB STAGE DIR [EDITION]` writes one into DIR, for `lab test --submission DIR`.
"""

import sys
from pathlib import Path

from labs.course import Course, editions, read_course
from labs.starter import starting_files
from labs.support.files import copy_all, glob_files

HERE = Path(__file__).parent


def course_of(edition: str = "") -> Course:
    return read_course(str(editions.file_of(edition)) if edition else "")


def write_solution(course: Course, name: str, stage: int, folder: Path) -> None:
    """Write a lab's skeleton with the code of the stages up to `stage`. Stage 0 is the skeleton alone."""
    lab = course.known[name]
    files = starting_files(course, lab)
    if stage:
        files |= glob_files(HERE / "solution" / lab.package)
        files |= glob_files(HERE / course.settings.edition / lab.package)
    copy_all(files, folder / lab.package)
    (folder / lab.package / "stage.py").write_text(f"STAGE: int = {stage}\n")


if __name__ == "__main__":
    write_solution(course_of(*sys.argv[4:]), sys.argv[1], int(sys.argv[2]), Path(sys.argv[3]))
