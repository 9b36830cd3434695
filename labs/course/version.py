"""The version of the graded tests and the harness."""

import hashlib
from functools import cache

from labs import starter
from labs.support.course import Course, built_in, course
from labs.support.paths import LABS, packages_folder


def version() -> str:
    """Return a hash of all code that decides about points. It is the same in a checkout, a wheel and their handouts."""
    return _version(course())


@cache
def _version(chosen: Course) -> str:
    parts = ("course", "benchmark", "checking.py", "graded", "starter/skeleton", "runner/pytest_entry")
    others = [*(LABS / name for name in parts), *(lab.folder for lab in built_in())]
    files = {
        str(file.relative_to(packages_folder())): file
        for file in (*starter.all_files(packages_folder() / "common"), *starter.all_files(LABS))
        if file.suffix == ".py" and not any(map(file.is_relative_to, others))
    }
    for lab in chosen.labs:
        tests = (file for suite in lab.suites for file in lab.test_files(suite))
        code = (*tests, lab.file(lab.messages), lab.file(lab.history))
        files |= {f"{lab.name}/{file.name}": file for file in code if file and file.is_file()}
    content = b"".join(f"{name}\0".encode() + files[name].read_bytes() for name in sorted(files))
    return hashlib.sha256(content).hexdigest()[:8]
