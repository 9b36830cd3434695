"""Copy or unpack a submission into a folder that has the labs at its top.

Submissions are not trusted. Only regular files are written, always inside the target folder, and with names that are
safe to print. Links and devices are left out.
"""

import calendar
import hashlib
import itertools
import os
import re
import stat
import tarfile
import zipfile
import zlib
from bisect import bisect_left
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from shutil import rmtree
from typing import IO, Final, NamedTuple, NoReturn

from common import platforms
from labs.archives import lab_search, signatures, whole_handout
from labs.archives.limited_process import SubmissionRefused, is_machine_error, reading_archive
from labs.course import Course, choices, given_files, lab_switch
from labs.support.files import EXCLUDED_PATHS
from labs.support.text import printable_filename, shown_part
from labs.update.release import SWITCHED_OFF_FILE

MAX_UNPACKED_BYTES: Final = 100 * 2**20
"""The greatest total size of an unpacked submission."""
MAX_FILES: Final = 5000
"""The greatest number of files and folders in an unpacked submission."""
MAX_PATH_BYTES: Final = 500
"""The greatest length of a path, in bytes. This also limits how deeply folders are nested."""
MAX_ARCHIVE_DEPTH: Final = 3
"""How many archives may be nested in each other."""

ARCHIVE_SUFFIXES: Final = (".zip", ".tar", ".tar.gz", ".tgz", ".tar.bz2", ".tbz2", ".tar.xz", ".txz")
UNSUPPORTED_SUFFIXES: Final = (".rar", ".7z", ".tar.zst")
"""Archives that cannot be unpacked here. They are recognised so that students get a clear message."""
EVERY_PART: Final = ("",)
"""Pass this as `only` to `items` or `entries` to get the files of all students in the download of a class."""
ZIP_MODE_SHIFT: Final = 16
"""A zip archive keeps the mode of a file in the upper half of its 32-bit `external_attr`."""
_ZIP_ENCRYPTED: Final = 0x1
"""The bit in `flag_bits` that marks a file with a password."""
_NUMBERED_TAR_SUFFIX: Final = re.compile(r"\.tar-\d+\.(gz|bz2|xz)$", re.IGNORECASE)
"""The ending of a `.tar.gz` that a platform or a browser has numbered, as in `lab1.tar-1.gz`."""
_BINARY_TEST_BYTES: Final = 8000
"""Like git, we call a file binary if it has a null byte among this many."""
_LAST_CHARACTER: Final = "\U0010ffff"
"""The character that sorts after all others."""


class FileEntry(NamedTuple):
    """A file or a folder, in an archive or in another folder."""

    name: str
    """The path of the file in the target folder. It cannot lead out of this folder, and is safe to print."""
    mode: int
    """Its type and permissions, as in `os.stat`."""
    open: Callable[[], IO[bytes] | None]
    time: float = 0.0
    """When it was last changed. Builds depend on the order of these times."""

    @property
    def is_regular_file(self) -> bool:
        """Whether this is no folder, link or device. Some zip archives give their files no type."""
        return stat.S_IFMT(self.mode) in (0, stat.S_IFREG)


class Unpacked(NamedTuple):
    """What `unpack` has learnt about a submission."""

    remark: str
    """Names left-out files and second copies of a lab. May be ""."""
    choices: str
    """What it claims about the choices of its handout, or ""."""
    origins: dict[Path, Path]
    """For each unpacked file, the path that it had in the submission."""
    is_handout: bool
    unchanged: set[Path]
    """The unpacked files whose content was handed out, as a whole handout claims."""


class _TooLarge(SubmissionRefused):
    """The submission has too many files or bytes."""


def is_archive(file: Path) -> bool:
    """Whether the file has the name or the content of an archive."""
    if not os.path.isfile(file):
        return False
    if has_archive_name(file):
        return True
    try:
        with os.fdopen(os.open(file, os.O_NONBLOCK), "rb") as content:  # it may have become a pipe meanwhile
            return stat.S_ISREG(os.fstat(content.fileno()).st_mode) and signatures.has_archive(file.name, content)
    except OSError:
        return False


def has_archive_name(file: Path) -> bool:
    """Whether this is a file with the name of an archive."""
    return file.name.lower().endswith(ARCHIVE_SUFFIXES + UNSUPPORTED_SUFFIXES) and os.path.isfile(file)


def has_archive_content(item: FileEntry) -> bool:
    """Whether a file in a folder or in another archive is a zip or tar archive, whatever its name."""
    try:
        content = item.open() if item.is_regular_file else None
        if content is None:
            return False
        with content:
            return signatures.has_archive(item.name, content)
    except OSError, zipfile.BadZipFile, zlib.error, NotImplementedError:  # unpacking reports a damaged file
        return False


def stem(file: Path) -> str:
    """Return the name of a file. For an archive, leave out its ending."""
    if not has_archive_name(file):
        return _NUMBERED_TAR_SUFFIX.sub("", file.name) if is_archive(file) else file.name
    endings = [ending for ending in ARCHIVE_SUFFIXES + UNSUPPORTED_SUFFIXES if file.name.lower().endswith(ending)]
    longest = max(endings, key=len)
    return file.name[: -len(longest)]


def unpack_submission(
    course: Course, source: Path, target: Path, only: tuple[str, ...] = (), trusted: Path | None = None
) -> str:
    """Like `unpack`, but return only the remark."""
    return unpack(course, source, target, only, trusted).remark


def unpack(
    course: Course,
    source: Path,
    target: Path,
    only: tuple[str, ...],
    trusted: Path | None,
    graded: Collection[str] = (),
) -> Unpacked:
    """Copy or unpack `source` into the new folder `target`.

    If `source` is the download of a class, `only` names the parts of one student: the paths of files and folders in the
    download, each with a slash at its end. If `only` is empty, take everything.

    `trusted` is the beginning of the path `source` that the staff have made, by default the folder of `source`. The
    rest of the path must not contain a symbolic link. `graded` has the graded packages, if they are known.

    Raises `SubmissionRefused`.
    """
    trusted = trusted or source.parent
    with open_safely(source, source if only else trusted) as place:
        tree = _TreeBuilder(target.with_name(f"{target.name}.tree"))
        with reading_archive(source.name if place.is_file() and not only else ""):
            tree.add_submission(place, only)
    for _ in range(MAX_ARCHIVE_DEPTH):
        archives = _archives_to_unpack(course, tree.folder)
        if not archives:
            break
        for archive in archives:
            tree.unpack(archive)
    return _take_labs(course, tree, only, target, graded)


def _archives_to_unpack(course: Course, tree: Path) -> list[Path]:
    """Return the archives in which to look for a lab next, or [] if there is a lab already.

    Files with the name of an archive come first. If one of them has the lab, the others stay as they are.
    """
    files = list(tree.rglob("*"))
    archives = list(filter(has_archive_name, files)) or list(filter(is_archive, files))
    return archives if archives and not lab_search.labs_in(course, lab_search.work_folder(course, tree)) else []


def _binary_files(tree: Path) -> list[str]:
    """Return the names of the files that are no text. The student may have meant one of them as an archive."""
    names = []
    for file in sorted(hashed_files(tree).values()):
        with file.open("rb") as content:
            if b"\0" in content.read(_BINARY_TEST_BYTES) or file.suffix in (".gz", ".bz2", ".xz", ".zst"):
                names.append(shown_part(file.name))
    return names


def _take_labs(
    course: Course, tree: _TreeBuilder, only: tuple[str, ...], target: Path, graded: Collection[str]
) -> Unpacked:
    """Move the labs of an unpacked submission to `target`, and discard the rest."""
    claim = _take_claim(course, tree.folder)
    handout = lab_search.handout_in(tree.folder)
    handed_out = whole_handout.listed_digests(handout) if handout else set()
    work = lab_search.work_folder(course, tree.folder)
    is_handout = work != tree.folder
    labs = lab_search.labs_in(course, work)
    used = [folder for folder, _ in labs]
    _check_unused(course, tree, only, used)
    if is_handout:
        copies = whole_handout.copies_with_work(course, work.parent, used or [work], graded)
        edited = whole_handout.changed_given_files(course, work.parent)
    else:
        copies, edited = lab_search.other_copies(course, tree.folder, labs), []
    remarks = [tree.remark()]
    if not labs and not is_handout and (unread := _binary_files(tree.folder)):
        remarks.append(f"not unpacked: {abbreviated_list(unread)}")
    if copies:
        remarks.append(f"a second copy of a lab was not graded: {lab_search.listed(copies, tree.folder)}")
    if edited:
        remarks.append(f"changes to given files were ignored: {lab_search.listed(edited, tree.folder)}")
    origins = _move(labs or [(work, "")], target)  # if there is no lab, keep everything as it is
    remarks += [f"the student uses the given {base}" for base in _set_switches(course, target, graded, origins)]
    discard(tree.folder)
    return Unpacked(
        remark="; ".join(filter(None, remarks)),
        choices=claim,
        origins={file: origin.relative_to(tree.folder) for file, origin in origins.items()},
        is_handout=is_handout,
        unchanged=whole_handout.unchanged_files(origins, handed_out),
    )


def _set_switches(course: Course, folder: Path, graded: Collection[str], origins: dict[Path, Path]) -> list[str]:
    """Switch a graded lab on, unless another graded lab needs the given solution instead. This updates `origins`.

    Return the packages that are replaced by a given solution.
    """
    borrowed = {base for package in graded for base in course.borrows(package)}
    for package in course.packages:
        if not lab_switch.is_off(folder / package):
            continue
        on, off = folder / package / lab_switch.INIT_FILE, folder / package / SWITCHED_OFF_FILE
        if origins.pop(on, None):  # git has brought it back
            on.unlink()
        if package in graded and package not in borrowed and not on.exists():
            origins[off.rename(on)] = origins.pop(off)
    return sorted(base for base in borrowed if lab_switch.is_off(folder / base))


def _take_claim(course: Course, tree: Path) -> str:
    """Return the choices that a submission claims. Delete their record, so that it changes no digest."""
    records = sorted(file for file in tree.rglob(choices.CHOICES_FILE) if file.is_file())
    nearest = min((file.parent for file in records), key=lambda folder: len(folder.parts), default=tree)
    claim = choices.claimed_by(course, lab_search.handout_in(tree) or nearest)
    for file in records:
        file.unlink()
    return claim


def _move(labs: list[tuple[Path, str]], target: Path) -> dict[Path, Path]:
    """Move folders to their new names in `target`. Return the former path of each file."""
    former: dict[Path, Path] = {}
    for folder, name in labs:
        former |= {target / name / inner: file for inner, file in hashed_files(folder).items()}
        (target / name).parent.mkdir(parents=True, exist_ok=True)
        folder.rename(target / name)
    return former


def read_file(source: Path, name: str) -> bytes:
    """Return the content of one file in a download."""
    for item in file_entries(source, (f"{name}/",)):
        if file := item.open():
            with file:
                return file.read()
    raise SubmissionRefused(f"{name} is missing")


def extract(archive: Path, target: Path) -> None:
    """Unpack an archive into the new folder `target`, without moving files or opening inner archives.

    Backslashes stay in the names, so that the files are exactly those that were packed.
    """
    _TreeBuilder(target).add(entries(archive, EVERY_PART))


def digest(folder: Path) -> str:
    """Return the SHA-256 of the names, contents and executable bits of all files, except those in `EXCLUDED_PATHS`."""
    return checksum(hashed_files(folder))


def fingerprint(folder: Path) -> str:
    """Return the short digest that students see. If no file is executable, it is the beginning of `digest`.

    It ignores the executable bits, because a platform may change them when it unpacks an archive.
    """
    return checksum(hashed_files(folder), with_modes=False)[:12]


def hashed_files(folder: Path) -> given_files.FileMap:
    """Return the files that a digest covers. A file manager or Python may have added `EXCLUDED_PATHS` since."""
    files = {path.relative_to(folder): path for path in folder.rglob("*") if path.is_file()}
    return {name: file for name, file in files.items() if not EXCLUDED_PATHS.search(str(name))}


def checksum(files: given_files.FileMap, with_modes: bool = True) -> str:
    """Return the `digest` that a folder with these files would have."""
    sha256 = hashlib.sha256()
    for path, file in sorted(files.items()):
        name = os.fsencode(path)
        status = file.stat()
        is_executable = with_modes and bool(status.st_mode & stat.S_IXUSR)
        sha256.update(b"%d %d %d " % (len(name), status.st_size, is_executable) + name)
        with file.open("rb") as content:  # in pieces, so that large files do not make the grader grow
            hashlib.file_digest(content, lambda: sha256)
    return sha256.hexdigest()


def discard(folder: Path) -> None:
    """Delete a folder, if it exists."""
    rmtree(folder, ignore_errors=True)


# --- reading ---------------------------------------------------------------------------------------------------------


@contextmanager
def open_safely(source: Path, trusted: Path) -> Iterator[Path]:
    """Open `source` without following links below `trusted`. Yield a path that keeps leading to the same file.

    A student could replace a part of the path by a link to the work of another student, even while we read.
    """
    parts_below = Path(os.path.relpath(source, trusted)).parts
    with ExitStack() as stack:
        descriptor = None
        for part in (str(trusted), *parts_below):
            flags = platforms.ONLY_THE_PLACE | (0 if descriptor is None else os.O_NOFOLLOW)
            descriptor = os.open(part, flags, dir_fd=descriptor)
            stack.callback(os.close, descriptor)
            if stat.S_ISLNK(os.fstat(descriptor).st_mode):
                raise SubmissionRefused("the submission is a symbolic link", "hand in the folder or the archive itself")
        yield Path(f"/proc/self/fd/{descriptor}") if platforms.LINUX else source


def file_entries(source: Path, only: tuple[str, ...] = ()) -> Iterator[FileEntry]:
    """Like `entries`, but without folders."""
    return (item for item in entries(source, only) if not stat.S_ISDIR(item.mode))


def entries(source: Path, only: tuple[str, ...] = (), skipped: re.Pattern[str] = EXCLUDED_PATHS) -> Iterator[FileEntry]:
    """Return the files and folders in a folder or an archive. If `only` is not empty, return only those in these parts.

    Paths that match `skipped` are left out.

    Some programs on Windows write backslashes for slashes into an archive, so we read a backslash as a slash. We do not
    do this in the download of a class, that is, if `only` is given. There, a student with a backslash in the name could
    put files into the part of another student.
    """
    if source.is_dir():
        return _in_folder(str(source), only, skipped)
    if not source.is_file():  # opening a pipe, for example, would block forever
        raise SubmissionRefused("there is no folder and no file", "hand in a .zip of the lab's folder")
    is_tar = not _begins_like_zip(source) and tarfile.is_tarfile(source)
    if not is_tar and not zipfile.is_zipfile(source):
        raise SubmissionRefused("the archive is damaged, or of a kind that cannot be unpacked", "hand in a new .zip")
    separator = "/" if only else "\\"
    members = _in_tar(source, separator) if is_tar else _in_zip(source, separator, only)
    return (item for item in members if _is_wanted(item.name, only, skipped))


def _begins_like_zip(file: Path) -> bool:
    """Whether a file has the first bytes of a zip archive.

    Such a file must be read as a zip archive, even if it is also a valid tar archive. The student whose file comes
    first in the zip of a whole class could make the download look like a tar archive, and so choose everybody's files.
    """
    with file.open("rb") as content:
        return content.read(len(signatures.ZIP_SIGNATURE)) == signatures.ZIP_SIGNATURE


def _is_wanted(name: str, only: tuple[str, ...], skipped: re.Pattern[str]) -> bool:
    return not skipped.search(name) and (not only or f"{name}/".startswith(only))


def _safe_name(name: str) -> str:
    """Make a path from an archive safe to print, and keep it inside the folder with which it begins.

    In the download of a class, `..` could lead into the folder of another student.
    """
    return printable_filename("/".join(part for part in name.split("/") if part not in ("", ".", "..")))


def _in_folder(
    path: str, only: tuple[str, ...], skipped: re.Pattern[str], above: str = "", parent: int | None = None
) -> Iterator[FileEntry]:
    """Yield the files and folders below a folder. `above` is put before each of their names.

    `parent` is the descriptor of the folder that contains `path`, or None for the top folder.

    The student may still be able to replace any file or folder by a link, for example to the hidden tests. So each is
    opened through its parent, and without following links.
    """
    flags = os.O_DIRECTORY | (0 if parent is None else os.O_NOFOLLOW)
    try:
        folder = os.open(path, flags, dir_fd=parent)
    except OSError as error:
        yield FileEntry(above or Path(path).name, stat.S_IFREG, partial(_fail, error))
        return
    try:
        is_top = not above
        for entry in _names_in(folder, only if is_top else ()):
            name = above + printable_filename(entry)
            is_above_part = any(part.startswith(f"{name}/") for part in only) and not skipped.search(name)
            if not is_above_part and not _is_wanted(name, only, skipped):
                continue
            status = os.lstat(entry, dir_fd=folder)
            if stat.S_ISDIR(status.st_mode) and not _is_too_long(name):
                yield from _in_folder(entry, only, skipped, f"{name}/", folder)
            elif _is_wanted(name, only, skipped):
                yield FileEntry(name, status.st_mode, partial(_read, entry, folder), status.st_mtime)
        if not is_top:
            yield FileEntry(above.removesuffix("/"), stat.S_IFDIR, lambda: None)
    finally:
        os.close(folder)


def _names_in(folder: int, only: tuple[str, ...]) -> list[str]:
    """Return the names in an open folder, or just those that `only` asks for, if all of them exist.

    The shortcut avoids listing the folder of a whole class once for each student.
    """
    wanted = {part.partition("/")[0] for part in only}
    if wanted and all(os.access(name, os.F_OK, dir_fd=folder) for name in wanted):
        return sorted(wanted)
    # A wanted name may seem to be missing because `printable_filename` has changed it.
    return sorted(os.listdir(folder))


def _read(name: str, folder: int) -> IO[bytes]:
    return os.fdopen(os.open(name, os.O_NOFOLLOW | os.O_NONBLOCK, dir_fd=folder), "rb")


def _fail(error: OSError) -> NoReturn:
    raise error


def _in_tar(file: Path, separator: str) -> Iterator[FileEntry]:
    files = set()
    with tarfile.open(file) as archive:
        for member in archive:
            if member.isfile():
                files.add(member.name)
            # A hard link to a file counts as a file. One to a symbolic link could lead to another student's work.
            is_file = member.isfile() or (member.islnk() and member.linkname in files)
            if is_file:
                kind = stat.S_IFREG
            elif member.isdir():
                kind = stat.S_IFDIR
            else:
                kind = stat.S_IFLNK
            mode = kind | (member.mode & 0o777)
            name = _safe_name(member.name.replace(separator, "/"))
            yield FileEntry(name, mode, partial(archive.extractfile, member), member.mtime)
        while archive.fileobj and archive.fileobj.read(2**20):  # read to the end, where the checksum is checked
            pass


class _ZipIndex:
    """The table of contents of the download of a class, sorted by name."""

    def __init__(self, file: Path) -> None:
        with file.open("rb") as content:
            self.archive = zipfile.ZipFile(content)
        self._infos = sorted(self.archive.infolist(), key=self._key)

    @staticmethod
    def _key(info: zipfile.ZipInfo) -> str:
        return f"{_safe_name(_name_of(info))}/"

    def below(self, parts: Iterable[str]) -> Iterator[zipfile.ZipInfo]:
        """Yield the members in these parts."""
        for part in parts:
            start = bisect_left(self._infos, part, key=self._key)
            end = bisect_left(self._infos, part + _LAST_CHARACTER, key=self._key)
            yield from self._infos[start:end]


_indexes: Final[dict[tuple[int, ...], _ZipIndex]] = {}
"""The table of contents that `cache_zip_index` has kept, under the identity of its zip file."""


def cache_zip_index(download: Path) -> None:
    """Keep the table of contents of a zip file, so that `unpack_submission` does not read it again for each student.

    The processes that `run_with_limits` forks inherit the table. This function reads the file without any limits, so
    call it only after one of those processes has read the file successfully.
    """
    _indexes.clear()
    if _begins_like_zip(download):
        _indexes[_identity(download)] = _ZipIndex(download)


def _identity(file: Path) -> tuple[int, ...]:
    status = file.stat()
    return status.st_dev, status.st_ino, status.st_size, status.st_ctime_ns


def _in_zip(file: Path, separator: str, only: tuple[str, ...]) -> Iterator[FileEntry]:
    is_for_one_student = bool(only) and only != EVERY_PART
    index = _indexes.get(_identity(file)) if is_for_one_student else None
    with file.open("rb") as content:
        archive = index.archive if index else zipfile.ZipFile(content)
        archive.fp = content  # an inherited archive needs its own open file, so that processes share no position in it
        members = index.below(only) if index else archive.infolist()
        for info in members:
            if info.flag_bits & _ZIP_ENCRYPTED:
                raise SubmissionRefused("the archive needs a password", "hand in one without")
            name = _name_of(info).replace(separator, "/")
            mode = (info.external_attr >> ZIP_MODE_SHIFT) or 0o755  # archives made on Windows have no mode
            if name.endswith("/"):
                mode = stat.S_IFDIR
            month = info.date_time[1]
            time = calendar.timegm(info.date_time) if 1 <= month <= 12 else 0
            yield FileEntry(_safe_name(name), mode, partial(archive.open, info), time)


def _name_of(info: zipfile.ZipInfo) -> str:
    """Return the name of a file in a zip archive. Some programs on macOS use UTF-8 without setting its flag."""
    try:
        return info.filename.encode("cp437").decode()
    except UnicodeError:
        return info.filename


def _is_too_long(name: str) -> bool:
    return len(name.encode()) > MAX_PATH_BYTES


# --- writing ---------------------------------------------------------------------------------------------------------


class _TreeBuilder:
    """Collects the files of a submission in a folder."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._left_out: list[str] = []
        self._folders: list[str] = []
        self._file_count = 0
        self._empty_folder_count = 0
        self._bytes = 0
        discard(folder)
        folder.mkdir(parents=True)

    def add_submission(self, source: Path, only: tuple[str, ...], below: str = "") -> None:
        """Write the files of a folder or an archive. Of a handout that is too large, skip what lies beside `mine/`."""
        before = self._file_count, self._bytes, list(self._left_out)
        try:
            self.add(entries(source, only), below)
        except _TooLarge:
            top = whole_handout.top_of(item.name for item in file_entries(source, only))
            if top is None:
                raise
            discard(self.folder / below)
            self._folders.clear()
            self._file_count, self._bytes, self._left_out = before
            needed = (item for item in entries(source, only) if not whole_handout.is_beside_work(item.name, top))
            self.add(needed, below)
            self.leave_out("the files beside mine/", "too many or too large", first=True)

    def add(self, new_items: Iterable[FileEntry], below: str = "") -> None:
        """Write these files, with `below` before their names. Note the files that are left out.

        Raises `SubmissionRefused` if there are too many, or if they are too large.
        """
        for item in new_items:
            name = f"{below}{item.name}"
            try:
                reason = self._write(name, item)
            except OSError as error:
                if is_machine_error(error):
                    raise
                reason = error.strerror or str(error)
            if reason:
                self.leave_out(name, reason)
        self._add_empty_folders()

    def _add_empty_folders(self) -> None:
        """Make the empty folders, which a build may need.

        They come last, so that they never take the name of a file, or count towards the limit on files.
        """
        while self._folders:
            path = self.folder / self._folders.pop()
            with suppress(OSError):
                missing = sum(not folder.exists() for folder in (path, *path.parents))
                if self._empty_folder_count + missing <= MAX_FILES:
                    path.mkdir(parents=True)
                    self._empty_folder_count += missing

    def leave_out(self, name: str, reason: str, first: bool = False) -> None:
        """Note that a file is not used. Only the first few notes are shown, so `first` makes sure that this one is."""
        note = f"{shown_part(name)} ({reason})"
        if first:
            self._left_out.insert(0, note)
        else:
            self._left_out.append(note)

    def _write(self, name: str, item: FileEntry) -> str | None:
        """Write a file, or return the reason why it is left out."""
        if _is_too_long(name):
            return "its name is too long"
        if name.startswith("/") or ".." in name.split("/"):  # `_safe_name` prevents this, but a mistake would be fatal
            return "its name leads out of the submission"
        if stat.S_ISDIR(item.mode):
            if len(self._folders) < MAX_FILES:
                self._folders.append(name)
            return None
        content = item.open() if item.is_regular_file else None
        if content is None:
            return "a link or a device"
        with content:
            data = content.read(MAX_UNPACKED_BYTES - self._bytes + 1)
        path = self.folder / name
        new_folders = itertools.takewhile(lambda folder: not folder.exists(), path.parents)
        self._file_count += 1 + len(list(new_folders))  # a folder also takes space
        self._bytes += len(data)
        if self._file_count > MAX_FILES or self._bytes > MAX_UNPACKED_BYTES:
            limits = f"{MAX_FILES:,} files and folders or {MAX_UNPACKED_BYTES // 2**20} MiB"
            raise _TooLarge(f"it has more than {limits}", "hand in only the lab's folder")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(data)
        path.chmod(0o755 if item.mode & stat.S_IXUSR else 0o644)
        with suppress(OverflowError, ValueError):
            os.utime(path, (item.time, item.time))
        return None

    def unpack(self, archive: Path) -> None:
        """Replace an archive by a folder with the same name and the archive's files."""
        packed = archive.rename(self.folder.with_suffix(".packed"))
        self._bytes -= packed.stat().st_size
        with reading_archive(archive.name):
            self.add_submission(packed, (), f"{archive.relative_to(self.folder)}/")
        packed.unlink()

    def remark(self) -> str:
        """Describe the files that were left out, or return "" if there are none."""
        return f"left out: {abbreviated_list(self._left_out)}" if self._left_out else ""


def abbreviated_list(names: list[str]) -> str:
    """Return a list for a message, such as "a, b, c and 4 more"."""
    shown = ", ".join(names[: lab_search.MAX_NAMES_SHOWN])
    more = len(names) - lab_search.MAX_NAMES_SHOWN
    return f"{shown} and {more} more" if more > 0 else shown


def _check_unused(course: Course, tree: _TreeBuilder, parts: Iterable[str], used: list[Path]) -> None:
    """Check those of a student's `parts` of a download that contain none of the folders `used` for grading.

    If such a part has a lab, refuse the submission. If it has an archive, note that this is left out. Somebody else
    could have handed in a file under this student's name, and staff have to notice that.
    """
    if not used:
        return
    for part_name in parts:
        part = tree.folder / part_name
        if any(folder.is_relative_to(part) for folder in used):
            continue
        name = str(part.relative_to(tree.folder))
        if part.is_dir() and lab_search.labs_in(course, part):
            names = lab_search.listed([part, used[0]], tree.folder)
            raise SubmissionRefused(f"it has labs in several files ({names})", "hand in one of them")
        if any(is_archive(path) for path in (part, *part.rglob("*"))):
            tree.leave_out(name, "another file of this student has a lab", first=True)
