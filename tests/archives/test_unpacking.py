"""Unpacking hostile archives: nothing is written outside of the target folder, and the size is limited."""

import io
import os
import stat
import tarfile
import tracemalloc
import zipfile
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from labs.archives import unpacking
from labs.archives.limited_process import SubmissionRefused, run_with_limits
from labs.course import inherited_course


def zipped(file: Path, *entries: tuple[str, bytes], mode: int = stat.S_IFREG | 0o644) -> Path:
    """Make a zip file with these entries."""
    with zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, content in entries:
            info = zipfile.ZipInfo(name)
            info.external_attr = mode << 16
            info.compress_type = zipfile.ZIP_DEFLATED
            archive.writestr(info, content)
    return file


def tarred(file: Path, *members: tarfile.TarInfo | tuple[str, bytes]) -> Path:
    """Make a tar file with these members."""
    with tarfile.open(file, "w:gz") as archive:
        for member in members:
            if isinstance(member, tarfile.TarInfo):
                archive.addfile(member)
            else:
                info = tarfile.TarInfo(member[0])
                info.size = len(member[1])
                archive.addfile(info, io.BytesIO(member[1]))
    return file


def link(name: str, target: str, kind: bytes = tarfile.SYMTYPE) -> tarfile.TarInfo:
    """Make a link for a tar file."""
    info = tarfile.TarInfo(name)
    info.type, info.linkname = kind, target
    return info


def everything(folder: Path) -> set[str]:
    """Return the relative paths of everything in a folder."""
    return {str(path.relative_to(folder)) for path in folder.rglob("*")}


def damaged(content: bytes, places: list[tuple[int, bytes]]) -> bytes:
    """Replace the bytes at these positions, modulo the length.

    If a replacement is empty, the content is cut off at its position.
    """
    changed = bytearray(content)
    for place, others in places:
        place %= len(changed) or 1
        changed[place : place + len(others) if others else None] = others
    return bytes(changed)


@pytest.mark.parametrize("pack", [zipped, tarred])
def test_packed_files_are_unpacked(tmp_path: Path, pack: Callable[..., Path]) -> None:
    source = pack(tmp_path / "a.archive", ("lab/a.py", b"1"), ("lab/deep/b.py", b"2"), ("lab/__pycache__/c.pyc", b"3"))
    assert unpacking.unpack_submission(inherited_course(), source, tmp_path / "out") == ""
    assert everything(tmp_path / "out") == {"lab", "lab/a.py", "lab/deep", "lab/deep/b.py"}
    assert (tmp_path / "out/lab/deep/b.py").read_bytes() == b"2"


@pytest.mark.parametrize(
    ("name", "place"),
    [
        ("../evil", "evil"),
        ("a/../../evil", "a/evil"),
        ("mine/x\\..\\..\\theirs\\evil", "mine/x/theirs/evil"),
        ("/tmp/evil", "tmp/evil"),
        ("./a//./evil", "a/evil"),
        ("..\\evil", "evil"),
        ("C:\\a\\evil", "C:/a/evil"),
        ("a\n\x1b[2J\u202e", r"a \x1b[2J\u202e"),
    ],
)
@pytest.mark.parametrize("pack", [zipped, tarred])
def test_every_path_stays_inside_the_target(tmp_path: Path, pack: Callable[..., Path], name: str, place: str) -> None:
    source = pack(tmp_path / "a.archive", ("good.py", b""), (name, b"here"))
    assert unpacking.unpack_submission(inherited_course(), source, tmp_path / "deep" / "out") == ""
    assert (tmp_path / "deep" / "out" / place).read_bytes() == b"here"
    assert {path.name for path in tmp_path.iterdir()} == {"a.archive", "deep"}
    assert {path.name for path in (tmp_path / "deep").iterdir()} == {"out"}


def test_a_zip_file_that_is_also_a_tar_file_is_read_as_a_zip_file(tmp_path: Path) -> None:
    """Otherwise, the first student in a class's zip file could decide what everybody has handed in."""
    file = tmp_path / "class.zip"
    with tarfile.open(file, "w") as tar:
        tar.addfile(tarfile.TarInfo("PK\3\4"))
    with zipfile.ZipFile(file, "a") as archive:
        archive.writestr("ann", "")
    assert tarfile.is_tarfile(file)
    assert [item.name for item in unpacking.file_entries(file)] == ["ann"]


def test_nothing_is_written_through_a_link(tmp_path: Path) -> None:
    outside = tmp_path / "outside"
    outside.mkdir()
    source = tarred(tmp_path / "a.tgz", link("way", str(outside)), ("way/evil", b"evil"))
    assert (
        unpacking.unpack_submission(inherited_course(), source, tmp_path / "out")
        == "left out: way (a link or a device)"
    )
    assert everything(outside) == set()
    assert everything(tmp_path / "out") == {"way", "way/evil"}
    assert not any(path.is_symlink() for path in (tmp_path / "out").rglob("*"))


def test_a_hard_link_becomes_a_copy(tmp_path: Path) -> None:
    source = tarred(tmp_path / "a.tgz", ("/home/x/a", b"1"), link("/home/x/b", "/home/x/a", tarfile.LNKTYPE))
    assert unpacking.unpack_submission(inherited_course(), source, tmp_path / "out") == ""
    assert (tmp_path / "out/home/x/b").read_bytes() == b"1"


def test_a_hard_link_to_a_symbolic_link_is_left_out(tmp_path: Path) -> None:
    """In an archive of the whole class, it could lead to the work of another student."""
    links = link("eve/a", "../ann/a"), link("eve/b", "eve/a", tarfile.LNKTYPE)
    source = tarred(tmp_path / "a.tgz", ("ann/a", b"1"), ("eve/own", b"2"), *links)
    unpacking.unpack_submission(inherited_course(), source, tmp_path / "out", ("eve/",))
    assert everything(tmp_path / "out") == {"eve", "eve/own"}


def test_a_link_in_a_zip_file_is_left_out(tmp_path: Path) -> None:
    source = zipped(tmp_path / "a.zip", ("passwd", b"/etc/passwd"), mode=stat.S_IFLNK | 0o777)
    assert (
        unpacking.unpack_submission(inherited_course(), source, tmp_path / "out")
        == "left out: passwd (a link or a device)"
    )
    assert everything(tmp_path / "out") == set()


def test_links_and_pipes_in_a_folder_are_left_out(tmp_path: Path) -> None:
    folder = tmp_path / "alice"
    folder.mkdir()
    (folder / "own.py").write_text("1")
    (folder / "secret").symlink_to("/etc/passwd")
    (folder / "all").symlink_to("/etc")
    os.mkfifo(folder / "pipe")  # opening a pipe would block forever
    os.mkfifo(folder / "queue")
    why = "(a link or a device)"
    assert (
        unpacking.unpack_submission(inherited_course(), folder, tmp_path / "out")
        == f"left out: all {why}, pipe {why}, queue {why} and 1 more"
    )
    assert everything(tmp_path / "out") == {"own.py"}


def test_unreadable_files_are_left_out() -> None:
    with TemporaryDirectory() as place:
        folder = Path(place, "alice")
        (folder / "closed").mkdir(parents=True)
        (folder / "secret").touch()
        (folder / "own.py").touch()
        for path, mode in ((Path(place), 0o777), (folder / "closed", 0), (folder / "secret", 0)):
            path.chmod(mode)
        left_out = "left out: closed/ (Permission denied), secret (Permission denied)"
        assert run_with_limits(take_without_root, folder, Path(place, "out")) == left_out
        assert everything(Path(place, "out")) == {"own.py"}


def take_without_root(source: Path, target: Path) -> str:
    """Unpack as an ordinary user, because root can read every file."""
    if os.getuid() == 0:
        os.setuid(65534)
    return unpacking.unpack_submission(inherited_course(), source, target)


def test_a_pipe_is_refused(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "a.zip")
    with pytest.raises(SubmissionRefused, match="there is no folder and no file"):
        unpacking.unpack_submission(inherited_course(), tmp_path / "a.zip", tmp_path / "out")


@pytest.mark.parametrize("pack", [zipped, tarred])
def test_a_bomb_is_refused(tmp_path: Path, pack: Callable[..., Path], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(unpacking, "MAX_UNPACKED_BYTES", 1000)
    source = pack(tmp_path / "a.archive", (".git/pack", bytes(2000)), ("a", bytes(600)))
    unpacking.unpack_submission(inherited_course(), source, tmp_path / "out")  # files that are left out do not count
    source = pack(tmp_path / "a.archive", ("a", bytes(600)), ("b", bytes(600)))
    with pytest.raises(SubmissionRefused, match=r"more than .* MiB: hand in only"):
        unpacking.unpack_submission(inherited_course(), source, tmp_path / "out")


def test_a_zip_file_with_a_wrong_size_is_refused(tmp_path: Path) -> None:
    source = zipped(tmp_path / "a.zip", ("a", bytes(100_000)))
    source.write_bytes(source.read_bytes().replace((100_000).to_bytes(4, "little"), (10).to_bytes(4, "little")))
    with pytest.raises(SubmissionRefused, match="cannot be read"):
        run_with_limits(unpacking.unpack_submission, inherited_course(), source, tmp_path / "out")


def test_a_huge_tar_header_is_refused(tmp_path: Path) -> None:
    """`tarfile` reads a whole header into memory, and it can contain terabytes of zeros."""
    header = tarfile.TarInfo("x")
    header.type, header.size = tarfile.GNUTYPE_LONGNAME, 2**40
    (tmp_path / "a.tar").write_bytes(header.tobuf(tarfile.GNU_FORMAT) + bytes(10_000))
    with pytest.raises(SubmissionRefused, match=r"too much memory or time|is damaged"):  # depends on the Python
        run_with_limits(unpacking.unpack_submission, inherited_course(), tmp_path / "a.tar", tmp_path / "out")


def test_many_files_are_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(unpacking, "MAX_FILES", 10)
    with pytest.raises(SubmissionRefused, match="more than 10 files"):
        unpacking.unpack_submission(
            inherited_course(), zipped(tmp_path / "a.zip", *((f"{n}.py", b"") for n in range(11))), tmp_path / "out"
        )


def test_folders_count_as_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise, a small archive with deeply nested empty files would fill the disk."""
    monkeypatch.setattr(unpacking, "MAX_FILES", 10)
    assert (
        unpacking.unpack_submission(
            inherited_course(), zipped(tmp_path / "a.zip", ("a/b/1", b""), ("a/b/2", b"")), tmp_path / "small"
        )
        == ""
    )
    with pytest.raises(SubmissionRefused, match="more than 10 files and folders"):
        unpacking.unpack_submission(
            inherited_course(), zipped(tmp_path / "b.zip", ("a/" * 10 + "f", b"")), tmp_path / "large"
        )


def test_a_file_that_cannot_be_written_is_left_out(tmp_path: Path) -> None:
    deep = "/".join("d" * 300)
    source = zipped(tmp_path / "a.zip", ("a", b""), ("a/b", b""), ("x" * 300, b""), (deep, b""))
    remark = unpacking.unpack_submission(inherited_course(), source, tmp_path / "out")
    assert remark.startswith("left out: a/b (File exists), xxxxx")
    assert "(File name too long), d/d/d" in remark
    assert everything(tmp_path / "out") == {"a"}


@pytest.mark.parametrize("content", [b"", b"PK\x03\x04 and then nothing", b"\x1f\x8b\x08 neither", b"Rar!\x1a\x07"])
def test_other_files_are_refused(tmp_path: Path, content: bytes) -> None:
    (tmp_path / "a.zip").write_bytes(content)
    with pytest.raises(SubmissionRefused, match=r"hand in a new \.zip"):
        run_with_limits(unpacking.unpack_submission, inherited_course(), tmp_path / "a.zip", tmp_path / "out")


@pytest.mark.parametrize(("pack", "others"), [(zipped, b""), (zipped, b"????"), (tarred, b""), (tarred, b"????")])
def test_a_damaged_archive_is_refused(tmp_path: Path, pack: Callable[..., Path], others: bytes) -> None:
    source = pack(tmp_path / "a.archive", ("a", os.urandom(10_000)))
    source.write_bytes(damaged(source.read_bytes(), [(5000, others)]))
    with pytest.raises(SubmissionRefused, match=r"hand in a new \.zip"):
        run_with_limits(unpacking.unpack_submission, inherited_course(), source, tmp_path / "out")


@settings(max_examples=30)
@given(data=st.data(), pack=st.sampled_from([zipped, tarred]))
def test_a_damaged_archive_is_unpacked_or_refused(data: st.DataObject, pack: Callable[..., Path]) -> None:
    places = st.lists(st.tuples(st.integers(0, 2**20), st.binary(max_size=4)), min_size=1, max_size=5)
    with TemporaryDirectory() as folder:
        source = pack(Path(folder, "a.archive"), ("a/b.py", b"import this\n" * 20), ("c", b"d"))
        source.write_bytes(damaged(source.read_bytes(), data.draw(places)))
        with suppress(SubmissionRefused):
            run_with_limits(unpacking.unpack_submission, inherited_course(), source, Path(folder, "below", "out"))
        assert {each.name for each in Path(folder).iterdir()} <= {"a.archive", "below"}
        assert all(path.name.encode() and not path.is_symlink() for path in Path(folder).rglob("*"))


# --- where the labs are ----------------------------------------------------------------------------------------------


ROLES: Final = ("roles.py", b"from common.host import Host\nfrom lab1_pbservice.server import Server\n")
"""The name and content of lab 1's `roles.py`."""


def lab1(above: str) -> tuple[tuple[str, bytes], tuple[str, bytes]]:
    """Return two files of lab 1, with `above` in front of their names."""
    return (f"{above}{ROLES[0]}", ROLES[1]), (f"{above}server.py", b"")


@pytest.mark.parametrize(
    "above", ["lab1_pbservice/", "/home/x/ds/course/lab1/lab1_pbservice/", "", "lab1 (2)/", "a/my/"]
)
def test_labs_are_moved_to_the_top(tmp_path: Path, above: str) -> None:
    """If a student handed in the files of a lab without their folder, the folder is added."""
    assert (
        unpacking.unpack_submission(inherited_course(), zipped(tmp_path / "a.zip", *lab1(above)), tmp_path / "out")
        == ""
    )
    assert everything(tmp_path / "out") == {"lab1_pbservice", "lab1_pbservice/roles.py", "lab1_pbservice/server.py"}


def test_an_archive_in_an_archive_is_unpacked_too(tmp_path: Path) -> None:
    inner = tarred(tmp_path / "lab1.tgz", *lab1("lab1_pbservice/")).read_bytes()
    middle = zipped(tmp_path / "lab1.zip", ("lab1.tgz", inner), ("__MACOSX/._lab1.tgz", b"no archive")).read_bytes()
    unpacking.unpack_submission(
        inherited_course(), zipped(tmp_path / "a.zip", ("lab1.zip", middle), ("report.pdf", b"")), tmp_path / "out"
    )
    assert (tmp_path / "out/lab1_pbservice/roles.py").read_bytes() == ROLES[1]


def test_two_labs_of_the_same_name_are_refused(tmp_path: Path) -> None:
    files = (*lab1("old/lab1_pbservice/"), *lab1("new/lab1_pbservice/"))
    with pytest.raises(SubmissionRefused, match=r"several folders \(new, old\): hand in one of them"):
        unpacking.unpack_submission(inherited_course(), zipped(tmp_path / "a.zip", *files), tmp_path / "out")


def test_labs_nearest_to_the_top_are_used(tmp_path: Path) -> None:
    files = (*lab1("a/lab1_pbservice/"), *lab1("a/old/lab1_pbservice/"), *lab1("a/lab1_backup/"))
    unpacking.unpack_submission(inherited_course(), zipped(tmp_path / "a.zip", *files), tmp_path / "out")
    assert {path.name for path in (tmp_path / "out").iterdir()} == {"lab1_pbservice", "old", "lab1_backup"}


def test_names_from_macos_are_read_as_utf8(tmp_path: Path) -> None:
    source = zipped(tmp_path / "a.zip", ("ae", b""), ("\u00fcb", b""))
    content = source.read_bytes().replace(b"ae", "\u00e4".encode())  # the file does not say that its names are UTF-8
    source.write_bytes(content)
    unpacking.unpack_submission(inherited_course(), source, tmp_path / "out")
    assert everything(tmp_path / "out") == {"\u00e4", "\u00fcb"}


# --- the unpacked files ----------------------------------------------------------------------------------------------


def test_the_digest_depends_on_names_contents_and_permissions(tmp_path: Path) -> None:
    seen = set()
    for name, content, mode in [("a", "1", 0o644), ("b", "1", 0o644), ("a", "2", 0o644), ("a", "1", 0o755)]:
        folder = tmp_path / f"{name}{content}{mode}"
        folder.mkdir()
        (folder / name).write_text(content)
        (folder / name).chmod(mode)
        seen.add(unpacking.digest(folder))
    assert len(seen) == 4


def test_the_digest_of_a_large_file_needs_little_memory(tmp_path: Path) -> None:
    (tmp_path / "large").write_bytes(bytes(20_000_000))
    tracemalloc.start()
    try:
        unpacking.digest(tmp_path)
        assert tracemalloc.get_traced_memory()[1] < 2_000_000
    finally:
        tracemalloc.stop()


def test_packing_and_unpacking_a_folder_keeps_its_digest(tmp_path: Path) -> None:
    (tmp_path / "in" / "deep").mkdir(parents=True)
    (tmp_path / "in" / "deep" / "run").write_text("#!/bin/sh")
    (tmp_path / "in" / "deep" / "run").chmod(0o755)
    with tarfile.open(tmp_path / "a.tgz", "w:gz") as archive:
        archive.add(tmp_path / "in", "")
    unpacking.unpack_submission(inherited_course(), tmp_path / "a.tgz", tmp_path / "out")
    assert unpacking.digest(tmp_path / "in") == unpacking.digest(tmp_path / "out")


def test_a_submission_that_is_a_link_is_refused(tmp_path: Path) -> None:
    (tmp_path / "theirs").mkdir()
    (tmp_path / "mine").symlink_to("theirs")
    with pytest.raises(SubmissionRefused, match="is a symbolic link"):
        unpacking.unpack_submission(inherited_course(), tmp_path / "mine", tmp_path / "out")


def test_a_student_cannot_replace_files_by_links_while_they_are_copied(tmp_path: Path) -> None:
    for name in ("eve/a", "eve/b/test.py", "hidden/test.py"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(name)
    found = unpacking.file_entries(tmp_path / "eve")
    first = next(found)
    for name, target in (("a", "hidden/test.py"), ("b", "hidden")):
        (tmp_path / "eve" / name).rename(tmp_path / name)
        (tmp_path / "eve" / name).symlink_to(tmp_path / target)
    with pytest.raises(OSError, match="symbolic links"):
        first.open()
    with pytest.raises(OSError, match=r"symbolic links|Not a directory"):
        next(found).open()


@pytest.mark.parametrize("name", ["\\", ".\\", "..\\..", "\\..\\"])
def test_no_name_of_a_folder_leads_out_of_the_submission(tmp_path: Path, name: str) -> None:
    """If backslashes counted as slashes, nothing would be left of these names, and the path would begin at the root."""
    inside = tmp_path / "eve" / name / tmp_path.relative_to("/")
    inside.mkdir(parents=True)
    (inside / "planted").touch()
    assert unpacking.unpack_submission(inherited_course(), tmp_path / "eve", tmp_path / "out") == ""
    assert [*tmp_path.glob("planted"), *tmp_path.glob("out/**/planted")] == [
        tmp_path / "out" / name / tmp_path.relative_to("/") / "planted"
    ]


@pytest.mark.parametrize("part", ["eve", "eve/mine"])
def test_a_student_cannot_replace_the_submission_by_a_link_after_it_was_checked(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, part: str
) -> None:
    for name in ("ann", "eve"):
        (tmp_path / name / "mine").mkdir(parents=True)
        (tmp_path / name / "mine" / f"{name}.txt").touch()
    items = unpacking.entries

    def swap_first(source: Path, only: tuple[str, ...]) -> Iterator[unpacking.FileEntry]:
        (tmp_path / part).rename(tmp_path / "old")
        (tmp_path / part).symlink_to(tmp_path / part.replace("eve", "ann"))
        return items(source, only)

    monkeypatch.setattr(unpacking, "entries", swap_first)
    unpacking.unpack_submission(inherited_course(), tmp_path / "eve/mine", tmp_path / "out", trusted=tmp_path)
    assert [file.name for file in (tmp_path / "out").iterdir()] == ["eve.txt"]
    with pytest.raises(SubmissionRefused, match="is a symbolic link"):
        unpacking.unpack_submission(inherited_course(), tmp_path / "eve/mine", tmp_path / "again", trusted=tmp_path)


def test_an_archive_that_loses_against_another_file_of_a_student_is_named(tmp_path: Path) -> None:
    (tmp_path / "class/ann_1_45680_lab1/lab1_pbservice").mkdir(parents=True)
    (tmp_path / "class/ann_1_45680_lab1/lab1_pbservice/roles.py").touch()
    (tmp_path / "class/ann_1_45678_lab1.zip").touch()
    remark = unpacking.unpack_submission(
        inherited_course(), tmp_path / "class", tmp_path / "out", ("ann_1_45678_lab1.zip/", "ann_1_45680_lab1/")
    )
    assert remark == "left out: ann_1_45678_lab1.zip (another file of this student has a lab)"
    for name in "abc":
        (tmp_path / "class/ann_1_45680_lab1" / name).symlink_to("nothing")
    more = unpacking.unpack_submission(
        inherited_course(), tmp_path / "class", tmp_path / "again", ("ann_1_45678_lab1.zip/", "ann_1_45680_lab1/")
    )
    assert more.startswith(remark), "other notes must not hide this one"


@pytest.mark.parametrize(("own", "other"), [("mine/", ""), ("", "mine/")])
def test_a_second_file_with_the_name_of_a_student_cannot_replace_the_first(
    tmp_path: Path, own: str, other: str
) -> None:
    parts = {"ann_1_45678_lab1.zip": own, "ann_1_99999_late.zip": other}
    (tmp_path / "class").mkdir()
    for name, folder in parts.items():
        with zipfile.ZipFile(tmp_path / "class" / name, "w") as archive:
            archive.writestr(f"{folder}lab1_pbservice/roles.py", "")
    with pytest.raises(SubmissionRefused, match="it has labs in several files"):
        unpacking.unpack_submission(
            inherited_course(), tmp_path / "class", tmp_path / "out", tuple(f"{name}/" for name in parts)
        )


def test_a_nested_file_of_a_download_is_read_from_a_folder_as_from_an_archive(tmp_path: Path) -> None:
    archive = zipped(tmp_path / "class.zip", ("ann/lab.py", b"code"), ("ann/time.txt", b"noon"))
    folder = tmp_path / "class"
    unpacking.extract(archive, folder)
    assert unpacking.read_file(archive, "ann/time.txt") == unpacking.read_file(folder, "ann/time.txt") == b"noon"
    (folder / "bo").symlink_to("ann")
    with pytest.raises(SubmissionRefused):
        unpacking.read_file(folder, "bo/time.txt")
