"""Resolve the conflicts that releases have caused in git.

Git does not know that `lab update` has copied a release. So a later `git pull`, or a merge with a partner, brings these
files a second time. Each side of such a conflict is either a file that was handed out or somebody's work, and the work
wins. If both sides are work, only the students can decide.
"""

import re
from pathlib import Path
from typing import Final, NamedTuple

from labs.support.paths import HANDOUT_WHEEL
from labs.update import git, transaction
from labs.update.backups import save_copy
from labs.update.originals import HandedOut, release_in
from labs.update.release import CHECKSUM_FILE, Release, content_of, package_of, read_checksums

_CONFLICT: Final = re.compile(
    rb"^<{7,} [^\n]*\n(?P<ours>.*?)(?:^\|{7,} .*?)?^={7,}\r?\n(?P<theirs>.*?)^>{7,} [^\n]*\n?", re.MULTILINE | re.DOTALL
)
"""Git's markers, with the common ancestor that the style diff3 adds. They are longer in a renamed file."""


class Resolution(NamedTuple):
    """The files that had conflicts."""

    resolved: list[str]
    unresolved: list[str]
    saved: list[str]
    """The copies of work that could not stay in its place."""


def _has_markers(content: bytes | None) -> bool:
    """Whether git has written a conflict into this file."""
    return content is not None and b"<" * 7 in content and bool(_CONFLICT.search(content))


def conflicted_files(repository: Path) -> set[str]:
    """Return the files that git has not merged, and the handout's files that were committed with markers."""
    texts = read_checksums(repository).keys() - {HANDOUT_WHEEL}
    marked = {name for name in texts if _has_markers(content_of(repository / name))}
    return marked | git.unmerged(repository)


def resolve(repository: Path, new: Release) -> Resolution:
    """Give each conflicted file one of its sides, also if the markers were committed. `install.apply` must follow."""
    handed_out = HandedOut(repository)
    unmerged = git.unmerged(repository)
    conflicted = conflicted_files(repository)
    chosen = _code_before_pull(repository, new, unmerged) if unmerged else {}
    for name in conflicted - chosen.keys() - {CHECKSUM_FILE}:  # `apply` needs the lines of both lists
        sides = _sides(repository, name, name in unmerged)
        candidates = _candidates(name, sides, new, handed_out)
        if len(candidates) == 1:
            chosen[name] = candidates[0]
    edited = [name for name, content in sorted(chosen.items()) if _has_new_lines(repository, name, content)]
    if unmerged:
        git.check_index_is_free(repository)
    # Git has now answered all questions. If it had failed, no file would have been changed.
    saved = [save_copy(repository, name) for name in edited]
    transaction.commit(repository, chosen)
    resolved = chosen.keys() | (conflicted & {CHECKSUM_FILE})
    return Resolution(sorted(resolved), sorted(conflicted - resolved), saved)


def _sides(repository: Path, name: str, is_unmerged: bool) -> list[bytes | None]:
    """Return the versions of a file that are in conflict. None stands for a side that lacks the file."""
    current = content_of(repository / name)
    if is_unmerged:
        stages = [git.content(repository, stage, name) for stage in (":2", ":3")]
        is_resolved_by_hand = current not in stages and not _has_markers(current)
        return [current] if is_resolved_by_hand else stages
    for commit in git.commits(repository, name):
        parents = [git.content(repository, f"{commit}^{number}", name) for number in (1, 2)]
        has_added_markers = None not in parents and not any(map(_has_markers, parents))
        if has_added_markers and git.content(repository, commit, name) == current:
            return parents
    return _split(current or b"")


def _split(content: bytes) -> list[bytes | None]:
    """Return both sides of a file with markers. Each includes the changes that git has merged without a conflict."""
    return [_CONFLICT.sub(side, content) for side in (rb"\g<ours>", rb"\g<theirs>")]


def _candidates(name: str, sides: list[bytes | None], new: Release, handed_out: HandedOut) -> list[bytes | None]:
    """Return the sides of a conflict that may be the right one."""
    work: list[bytes | None] = [side for side in sides if side is not None and not handed_out.has_content(side)]
    if not work and name.startswith("mine/") and name not in handed_out.names:
        # A student has copied it there, as `lab new` does. Git takes that for a rename if a release deletes the source.
        return [next((side for side in sides if side is not None), None)]
    if not work:  # `apply` then brings the file up to date, or restores it
        return [None if None in sides else sides[0]]
    if new.is_official(name) and name in handed_out.names:  # `apply` saves it, and replaces it
        return work[:1]
    has_partner_deleted = None in sides and (new.is_student_code(name) or name not in handed_out.names)
    return sides if has_partner_deleted else work


def _code_before_pull(repository: Path, new: Release, unmerged: set[str]) -> dict[str, bytes | None]:
    """If a release is being merged, return the student's version of the code that this has changed, or None to delete.

    Git can change code without a conflict. If a release of 0.7.0 replaces a skeleton by a solution, git moves files out
    of `mine/`. In a repository from a template, it brings deleted files back.
    """
    incoming = git.incoming(repository)
    if incoming and _is_release(repository, incoming):
        course, student = incoming, "HEAD"
    elif incoming and _is_release(repository, "HEAD"):
        course, student = "HEAD", incoming
    else:
        return {}
    own = git.names(repository, "ls-tree", "-r", "--name-only", student, "mine")
    known = own | release_in(repository, student).digests.keys()
    present = {package_of(name) for name in own}
    offered = {package_of(name) for name in new.digests}
    before = {}
    for name in git.names(repository, "diff-index", "--cached", "--relative", "--name-only", student, "--", "mine"):
        takes_new_texts = package_of(name) in present & offered
        if name in known and (new.is_student_code(name) or not takes_new_texts):
            before[name] = git.content(repository, student, name)
    for name in unmerged:
        if f"mine/{name}" in before:  # git has moved it
            before[name] = git.content(repository, course, name)
    return before


def _is_release(repository: Path, commit: str) -> bool:
    """Whether a commit has a handout without any work in `mine/`. A partner's work may be only a report."""
    release = release_in(repository, commit)
    files = git.names(repository, "ls-tree", "-r", "--name-only", commit, "mine")
    files |= {name for name in release.digests if release.is_student_code(name)}
    return bool(files) and all(release.lists(name, git.content(repository, commit, name)) for name in files)


def _has_new_lines(repository: Path, name: str, chosen: bytes | None) -> bool:
    """Whether a student has typed lines into a file since the merge, which only the file itself has."""
    current = content_of(repository / name)
    if current is None or current == chosen:
        return False
    lines = {line for side in _split(current) for line in (side or b"").splitlines()}
    lines.difference_update((chosen or b"").splitlines())
    for revision in (":3", ":2", "HEAD", "MERGE_HEAD"):
        if lines:
            lines.difference_update((git.content(repository, revision, name) or b"").splitlines())
    return bool(lines)
