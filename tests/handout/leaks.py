"""Find the project's solutions and answers in files of any kind.

A text counts as copied if it shares `WORDS` consecutive words with a secret file, however it is wrapped, coloured or
escaped. Words that students get anyway, such as those of a skeleton, are no secret.
"""

import base64
import gzip
import html
import io
import re
import zipfile
from functools import cache

from labs import starter
from labs.course import read_course
from labs.support.files import glob_files
from tests.commands import ROOT

WORDS = 30
"""About five lines of code. Some docstrings of the harness and of the solutions agree in nearly that many words."""
SECRET = (
    *("lab?_*/**/*.py", "examples/*/solution/**/*.py", "tests/graded/*/solution/**/*.py"),
    *("examples/lab2-textbook/**/*", "examples/lab1-node/*.mjs", "tests/go/solution/**/*.go"),
    *("tests/stages/solution/**/*.py", "tests/solutions/lab*/**/*.py", "docs/staff/questions.md"),
)
PUBLIC = (
    *("common/*.py", "examples/counter/**/*", "tests/graded/*/start/**/*", "examples/*/start/**/*"),
    *("tests/graded/*/go/**/*.go", "labs/go/kit/**/*.go", "lab?_*/*.md"),
)
EMBEDDED = re.compile(rb"H4sI[A-Za-z0-9+/]+=*")
"""Matches gzip's data in base64."""


def unpacked(name, content):
    """Yield a file, or else all files in it, with their names. Embedded data counts as a further file."""
    if content.startswith(b"PK\3\4"):
        with zipfile.ZipFile(io.BytesIO(content)) as archive:
            for member in archive.namelist():
                yield from unpacked(f"{name}/{member}", archive.read(member))
    elif content.startswith(b"\x1f\x8b"):
        yield from unpacked(f"{name}/gzip", gzip.decompress(content))
    else:
        yield name, content
        for data in EMBEDDED.findall(content):
            yield from unpacked(f"{name}/embedded", base64.b64decode(data))


def phrases(content, is_page=False):
    text = content.decode(errors="replace")
    if is_page:
        text = html.unescape(re.sub(r"<[^<>]*>", "", text))
    words = re.findall(r"\w+", re.sub(r"\\[nt]", " ", text))
    return set(zip(*(words[start:] for start in range(WORDS)), strict=False))


@cache
def secrets():
    """Return the secret file of each phrase."""
    public = [*glob_files(ROOT, PUBLIC).values()]
    for course in (read_course(""), read_course(str(ROOT / "tests/graded/eecs491"))):
        for package in course.packages:
            public += starter.starting_files(course, course.lab_of(package)).values()
    known = set().union(*(phrases(file.read_bytes()) for file in set(public)))
    files = reversed(glob_files(ROOT, SECRET).items())  # the reference wins over the solutions that resemble it
    return {phrase: str(name) for name, file in files for phrase in phrases(file.read_bytes()) - known}


@cache
def _copied_from(content, is_page):
    return {secrets()[phrase] for phrase in phrases(content, is_page) & secrets().keys()}


def leaks(folder):
    """Return each secret file of which something is in the folder, with one of the places."""
    found = {}
    for file in sorted(each for each in folder.rglob("*") if each.is_file()):
        for name, content in unpacked(str(file.relative_to(folder)), file.read_bytes()):
            found |= dict.fromkeys(_copied_from(content, name.endswith(".html")), name)
            if name.endswith(".pyc") and (source := re.search(r"lab\d_\w+/.*\.py", name)):
                found[source[0]] = name
    return found
