"""Write a freshly built handout into the folder that staff publish, as its next release."""

from pathlib import Path
from typing import Any, Final

import tomli_w

from labs import starter
from labs.course import Course
from labs.support.exit_status import BadUsage
from labs.support.files import EXCLUDED_PATHS, all_files, is_system_file
from labs.update import assignments, git, transaction
from labs.update.backups import BACKUPS_FOLDER, mention_copies, save_copy
from labs.update.install import UpdateResult, copies, differences
from labs.update.originals import original, write
from labs.update.release import CHECKSUM_FILE, RELEASE_FILE, Release, content_of, package_of, write_checksums

OWN_README: Final = "COURSE.md"
"""The new name of the README.md that a repository had before it became a handout."""


def check_folder(folder: Path) -> None:
    """Finish an interrupted release. Raise `BadUsage` unless the folder is then a handout, or has only a README."""
    if transaction.finish(folder):
        print(f"Finished the release of {folder} that was interrupted.")
        mention_copies(folder)
    if not folder.is_dir() or (folder / CHECKSUM_FILE).is_file():
        return
    for entry in sorted(folder.iterdir()):
        is_expected = entry.name in (".git", BACKUPS_FOLDER) or entry.stem.upper() == "README"
        if not is_expected and not is_system_file(entry.name):
            raise BadUsage(
                f"{folder} contains other files, such as {entry.name}. Choose an empty folder or an earlier handout"
            )


def publish(course: Course, fresh: Path, folder: Path, options: dict[str, Any]) -> UpdateResult:
    """Bring the files in `fresh` into `folder`. An edited file stays, or is saved if it is an official one."""
    old = Release.read(folder)
    if any(folder.glob("*")):  # a new folder has no committed code, even if it is inside a repository
        git.check(folder)
    fields = _kinds_of_code(course, fresh, old) | {"options": options}
    committed = _keep_committed_code(fresh, folder, _describe(fresh, old.number, fields))
    new = _describe(fresh, old.number, fields)
    if new.digests != old.digests:
        new = _describe(fresh, old.number + 1, fields)
    own_readme = {}
    if not old.digests and (folder / "README.md").is_file():
        own_readme = {OWN_README: folder / "README.md"}
        print(f"Your README.md becomes {OWN_README}, because the handout has a README.md for students.")
    replaced, kept, saved = [], [], []
    for name in differences(fresh, folder):
        content = content_of(folder / name)
        if content is None or old.lists(name, content) or (own_readme and name == "README.md"):
            replaced.append(name)
        elif old.is_official(name) or new.is_official(name):
            saved.append(save_copy(folder, name))
            replaced.append(name)
        elif not name.startswith("mine/") or old.digests.get(name) != new.digests.get(name):  # see `work_in`
            kept.append(name)
    transaction.commit(folder, {**own_readme, **copies(fresh, folder, replaced)})
    return UpdateResult(replaced if old.digests else [], kept, committed, saved)


def _kinds_of_code(course: Course, fresh: Path, old: Release) -> dict[str, Any]:
    """Return the fields `given` and `read_only` of the release."""
    given = {"mine/go.mod", *old.given}
    read_only = {str(file.relative_to(fresh)) for file in all_files(fresh / "mine/kit")}
    for package in dict.fromkeys(lab.package for lab in course.for_students().labs):
        for lab in course.used_labs(package):
            if staff := course.given.get(lab.package):
                place = "mine" / starter.place_of_given(course, lab)
                read_only |= {str(place / name) for name in staff.files}
            else:
                given |= {f"mine/{name}" for name in starter.given_code(course, lab)}
    for name, staff in course.settings.given.items():  # labs that share a skeleton may edit different files
        place = "mine" / starter.place_of_given(course, course.known[name])
        read_only -= {str(place / stub) for stub in staff.stubs}
    return {"given": sorted(given), "read_only": sorted(read_only)}


def _describe(fresh: Path, number: int, fields: dict[str, Any]) -> Release:
    """Write the two files that describe a release, and return it."""
    given = [name for name in fields["given"] if (fresh / name).is_file()]
    (fresh / RELEASE_FILE).write_text(tomli_w.dumps({"number": number, **fields, "given": given}), encoding="utf-8")
    write_checksums(fresh)
    return Release.read(fresh)


def _keep_committed_code(fresh: Path, folder: Path, new: Release) -> list[str]:
    """Put the code that is under git in `folder` back into `fresh`. Return the packages in which this changes code.

    `git pull` would merge any change to this code into the students' work. A package that the new release lacks keeps
    its assignment, too. If the course still has that assignment, as after `--reference`, it is brought up to date.
    """
    old = Release.read(folder)
    if not old.digests:
        return []
    tracked = git.added_or_committed(folder) & old.digests.keys()
    packages = {package_of(name) for name in tracked if new.is_student_code(name) and old.is_student_code(name)}
    offered = {package_of(name) for name in new.digests}
    kept = set()
    for name in old.digests | new.digests:
        package = package_of(name)
        if package not in packages or old.digests.get(name) == new.digests.get(name):
            continue
        if package in offered and not new.is_student_code(name):
            continue
        kept.add(package)
        if name not in old.digests:
            transaction.remove(fresh, name)
        elif (content := original(folder, old, name)) is not None:
            write(fresh / name, content)
    _update_pages(fresh, new, packages - offered)
    return sorted(kept)


def _update_pages(fresh: Path, new: Release, packages: set[str]) -> None:
    """Give these packages in `fresh` the course's current assignments, if they have one of its pages."""
    pages = {name: copy for name, copy in new.pages.items() if package_of(name) in packages}
    with_pages = {package_of(name) for name in pages if (fresh / name).is_file()}
    for name, copy in pages.items():
        if package_of(name) in with_pages:
            write(fresh / name, assignments.rendered(fresh / copy, "python"))  # only Python has given solutions


def work_in(folder: Path) -> list[str]:
    """Return the files in a handout's `mine/` that `lab handout` has not written like this."""
    release = Release.read(folder)
    names = [str(file.relative_to(folder)) for file in all_files(folder / "mine")]
    names = [name for name in names if not EXCLUDED_PATHS.search(name)]
    return [name for name in names if not release.lists(name, content_of(folder / name))]
