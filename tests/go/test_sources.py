"""Which files of a Go submission are built, and how their imports change. These tests need no Go."""

import os
from pathlib import Path

import pytest

from labs.course import read_course
from labs.go import go_submission
from labs.go.import_rewriting import rewrite
from labs.support.exit_status import BadUsage

COURSE = read_course("")
LAB2, LAB3 = map(COURSE.used_labs, ("lab2_kvpaxos", "lab3_shardkv"))


def submission(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return folder


@pytest.mark.parametrize(
    "source",
    [
        'package p\nimport "@"\n',
        '\ufeff// import "net"\r\npackage p\r\n\r\nimport (\r\n\t"fmt" // "net"\r\n\tn "@"\r\n)\r\n',
        'package p; import (); import . "@"; import _ /* "net" */ "@"; var s = "net"',
        'package p\nimport"@"\nconst s = `\nimport "net"`',
        'package p\nimport (\n"@"\n/* never closed',
    ],
)
def test_only_imports_are_replaced(source):
    changed = rewrite(source.replace("@", "net").encode(), lambda path: path.replace("net", "x"))
    assert changed.decode() == source.replace("@", "x")


@pytest.mark.parametrize("path", ["paxos", "../paxos", "src/paxos", "example.org/course/src/paxos"])
def test_a_package_is_found_under_each_usual_name(tmp_path, path):
    files = {"src/shardmaster/a.go": f'package shardmaster\nimport "{path}"', "src/paxos/a.go": "package paxos"}
    copy = go_submission.sources(LAB3, submission(tmp_path, files))
    assert b'import "labs/src/paxos"' in copy[Path("src/shardmaster/a.go")]
    assert Path("src/paxos/a.go") in copy


def test_own_files_are_the_packages_that_the_lab_imports(tmp_path):
    needed = {
        "go.mod": "module mine",
        "paxos/a.go": 'package paxos\nimport ("mine/util"; "mine/kit"; "log")',
        "util/a.go": 'package util\nimport "mine/paxos"',
    }
    others = dict.fromkeys(["paxos/a_test.go", "paxos/._a.go", "log/a.go", "kit/kit.go", "pbservice/a.go"], "package x")
    assert go_submission.submission_files(LAB2, submission(tmp_path, needed | others)) == sorted(map(Path, needed))
    assert b"func Call(" in go_submission.sources(LAB2, tmp_path)[Path("kit/kit.go")]


@pytest.mark.parametrize(
    ("own", "built"),
    [
        ("go 1.12", 19),
        ("", 19),
        ("go 1.99.1\ntoolchain go1.99.2", 99),
        ("go 1.23\ngodebug (\npanicnil=1\n)", "23\ngodebug panicnil=1"),
    ],
)
def test_a_foreign_go_mod_decides_only_the_version_of_the_language(tmp_path, own, built):
    submission(
        tmp_path, {"src/go.mod": f"module x\n{own}\nrequire example.org/y v1.0.0", "src/paxos/a.go": "package p"}
    )
    assert go_submission.sources(LAB2, tmp_path)[Path("go.mod")].decode() == f"module labs\n\ngo 1.{built}\n"


@pytest.mark.parametrize(
    ("go_mods", "language"),
    [
        ({}, 25),
        ({"go.mod": "module m"}, 21),
        ({"go.mod": "go 1.20"}, 20),
        ({"go.mod": "go 1.20", "src/paxos/go.mod": "go 1.22.1"}, 22),
    ],
)
def test_the_nearest_go_mod_or_else_the_compiler_chooses_the_language(tmp_path, go_mods, language):
    submission(tmp_path, go_mods | {"src/paxos/a.go": "package paxos"})
    assert go_submission.language_flags(LAB2, tmp_path, installed=25) == (
        f"-gcflags=labs/src/paxos=-lang=go1.{language}",
    )
    assert set(go_submission.submission_files(LAB2, tmp_path)) >= set(map(Path, go_mods))


@pytest.mark.parametrize(
    ("path", "built"),
    [("database/kv", "labs"), ("database/kv/util", "labs/util"), ("example.org/util", "example.org/util")],
)
def test_an_import_means_the_folder_that_go_would_take(tmp_path, path, built):
    files = dict.fromkeys(["a.go", "util/a.go", "kv/util/a.go", "vendor/example.org/util/a.go"], "package p")
    submission(tmp_path, files | {"go.mod": "module database/kv", "paxos/a.go": f'package paxos\nimport "{path}"'})
    assert go_submission.sources(LAB2, tmp_path)[Path("paxos/a.go")].decode() == f'package paxos\nimport "{built}"'


def test_links_pipes_and_folders_outside_are_not_read(tmp_path):
    files = {"other/a.go": "package other", "mine/src/paxos/a.go": 'package p\nimport ("linked"; "../../../other")'}
    mine = submission(tmp_path, files) / "mine"
    (mine / "src/linked").symlink_to(tmp_path / "other")
    (mine / "src/paxos/b.go").symlink_to(tmp_path / "other/a.go")
    os.mkfifo(mine / "src/paxos/c.go")
    assert go_submission.submission_files(LAB2, mine) == [Path("src/paxos/a.go")]


def test_a_submission_offers_only_the_labs_that_it_has(tmp_path):
    submission(tmp_path, {"src/paxos/a.go": "package paxos", "src/pbservice/a_test.go": "package pbservice"})
    assert [lab.name for lab in COURSE.labs if go_submission.has_lab(lab, tmp_path)] == ["lab2"]
    assert go_submission.is_root(tmp_path)
    assert not go_submission.is_root(tmp_path / "src")


def test_a_package_with_another_interface_is_left_out(tmp_path):
    submission(
        tmp_path, {"src/paxos/a.go": "package paxos", "src/paxosrsm/a.go": "package paxosrsm\nfunc MakeRSM() {}"}
    )
    copy = go_submission.sources(LAB2, tmp_path)
    assert Path("src/paxosrsm/a.go") not in copy
    assert b"src/paxosrsm lacks the function Make" in copy[Path("kit/main/lacking.go")]


@pytest.mark.parametrize(
    ("source", "message"),
    [('import "paxos"', "lab3 builds on lab2"), ('import "C"', "Use only Go"), (" " * 2000, "Remove generated files")],
)
def test_what_cannot_be_built_is_explained(tmp_path, monkeypatch, source, message):
    monkeypatch.setattr(go_submission, "MAX_SOURCE_BYTES", 1000)
    with pytest.raises(BadUsage, match=message):
        go_submission.sources(LAB3, submission(tmp_path, {"src/shardmaster/a.go": f"package shardmaster\n{source}"}))
