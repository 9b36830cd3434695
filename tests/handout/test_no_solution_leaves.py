"""Nothing that students may get has a solution or an answer, unless staff have named it."""

import base64
import gzip
import io
import json
import shutil
import zipfile
from pathlib import Path

import pytest

from tests.commands import ROOT, lab, python
from tests.handout.leaks import leaks

pytestmark = pytest.mark.slow

LAB_2 = ("lab2_kvpaxos/paxos/", "lab2_kvpaxos/paxosrsm/", "lab2_kvpaxos/kvpaxos/")


def handout(*options):
    return lambda out: lab("handout", out, *options, status=0)


def package(out):
    lab("handout", course := out.with_name("course"), status=0)
    assert python("-m", "pip", "wheel", "--no-deps", course, "-w", out).returncode == 0


def site(out):
    """The folder has the site of an earlier release."""
    for name in (".buildinfo", "_downloads/1/paxos.py", "docs/staff/questions.html"):
        (out / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / "docs/staff/questions.md", out / name)
    (out / ".buildinfo").write_text("# Sphinx build info version 1\n#\nconfig: 0\ntags: 0\n")
    lab("manual", "--out", out, "--no-open", status=0)
    assert (out / "lab2_kvpaxos/README.html").is_file()


def pages_from_grading(out):
    """The work fails, on top of the given lab 2."""
    work, grades = out.with_name("class") / "101", out.with_name("grades")
    lab("new", "lab3", work, status=0)
    server = work / "lab3_shardkv/shardmaster/server.py"
    server.write_text(server.read_text() + "\nfrom lab2_kvpaxos.paxosrsm.rsm import PaxosRSM\n")
    tests = ("--lab", "shardmaster::test_basic", "--reference", "lab2", "--workers", 1)
    out.mkdir()
    lab("grade", work.parent, "--out", grades, *tests, "--gradescope", out / "results.json", status=0)
    for name in ("students", "feedback"):
        shutil.copytree(grades / name, out / name)
    assert "still to be written" in next(out.glob("feedback/*.html")).read_text()


KINDS = {
    "Python, with a workflow": (handout("--github", "--lab", "lab1"), ()),
    "Go": (handout("--language", "go"), ()),
    "an edition": (handout("--edition", "eecs491"), ()),
    "with lab 2": (handout("--reference", "lab2"), LAB_2),
    "with lab 2 compiled": (handout("--reference", "lab2", "--compiled"), LAB_2),
    "with disks": (handout("--reference", "lab2", "--reference", "durability"), (*LAB_2, "lab2_kvpaxos/durable/")),
    "Gradescope": (handout("--gradescope", "--lab", "lab3", "--reference", "lab2"), LAB_2),
    "a package": (package, ()),
    "the site": (site, ()),
    "pages from grading": (pages_from_grading, ()),
}


@pytest.mark.parametrize("kind", KINDS)
def test_students_get_only_the_solutions_that_staff_have_named(kind, tmp_path):
    make, named = KINDS[kind]
    make(tmp_path / "out")
    found = leaks(tmp_path / "out")
    assert {secret: place for secret, place in found.items() if not secret.startswith(named)} == {}
    assert all(any(secret.startswith(folder) for secret in found) for folder in named)


def test_the_search_looks_into_archives_pages_and_embedded_data(tmp_path):
    secret = ["lab1_pbservice/viewservice/core.py", "docs/staff/questions.md"]
    code, answers = ((ROOT / name).read_text() for name in secret)
    data = base64.b64encode(gzip.compress(json.dumps(code.splitlines()[40:80]).encode())).decode()
    coloured = " ".join(f"<span>{word}</span>" for word in answers.split())
    with zipfile.ZipFile(wheel := io.BytesIO(), "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("page.html", f"<script>{data}</script>{coloured}")
    with zipfile.ZipFile(tmp_path / "outer.zip", "w") as archive:
        archive.writestr("inner.whl", wheel.getvalue())
    page = Path("outer.zip/inner.whl/page.html")
    assert leaks(tmp_path) == {secret[0]: f"{page}/embedded/gzip", secret[1]: str(page)}
