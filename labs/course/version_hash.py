"""The version of the graded tests and the harness."""

import hashlib
from functools import cache

from labs.course import editions, helper_imports
from labs.course.course_model import Course
from labs.support.files import all_files, glob_files
from labs.support.paths import HARNESS_FOLDER, lab_folders, packages_folder
from labs.update.release import TEXT_SUFFIXES


@cache
def version(course: Course) -> str:
    """Return a hash of all code that decides about points. It is the same in a checkout, a wheel and their handouts."""
    parts = ("grade", "handout", "mistakes", "benchmark", "dev_commands", "graded", "runner/pytest_entry")
    left_out = {*(HARNESS_FOLDER / name for name in parts), *lab_folders()}
    files = {}
    for file in (*all_files(packages_folder() / "common"), *all_files(HARNESS_FOLDER)):
        if file.suffix in (".py", ".go") and left_out.isdisjoint([file, *file.parents]):
            files[str(file.relative_to(packages_folder()))] = file
    for lab in course.for_students().labs:
        code = [file for suite in lab.suites for file in suite.files]
        code += [file for file in (lab.file(lab.messages), lab.file(lab.history)) if file]
        files |= {f"{lab.name}/{file.name}": file for file in helper_imports.needed_by(code, course.helper_folders)}
        files |= {f"{lab.name}/{file.name}": file for file in glob_files(lab.folder, ["go/roles/*.go"]).values()}
        for name, file in glob_files(lab.folder / "go", ["variants/*.go"]).items():
            files[f"{lab.name}/{name}"] = file
    if edition := course.settings.edition:
        files[edition] = editions.file_of(edition)
    for package, given in course.given.items():
        # A handout may lack the hints in a page, and their pictures.
        files |= {f"{package}/{name}": file for name, file in given.files.items() if name.suffix not in TEXT_SUFFIXES}
    content = b"".join(f"{name}\0".encode() + files[name].read_bytes() for name in sorted(files))
    return hashlib.sha256(content).hexdigest()[:8]
