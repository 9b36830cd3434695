"""Update the assignments in `mine/` that a release does not have as the student needs them.

A release has them in the language of the course, and only for the labs that it offers. But a student may have chosen
the other language, or begun a lab whose solution the course now gives out. Such pages are made from the course's copy
in `tests/graded`, which has both languages.
"""

from collections.abc import Callable, Container, Iterator
from pathlib import Path
from typing import NamedTuple

from labs.support.page_languages import LANGUAGES, Language, in_language
from labs.update import git
from labs.update.originals import HandedOut
from labs.update.release import Release, content_of, package_of


class OwnPages(NamedTuple):
    """The pages and pictures that are not simply copied from a release."""

    names: set[str]
    changes: dict[str, bytes | None]
    """The new content of those that change, or None if a page is only for the other language."""
    kept: list[str]
    """Those that the course has changed, but that have the student's notes."""


def own_pages(handout: Path, repository: Path, removed: Container[str] = ()) -> OwnPages:
    """Return what an update from `handout` has to do with these pages, if it deletes the `removed` files."""
    old, new = Release.read(repository), Release.read(handout)
    offered = {package_of(name) for name in new.digests}
    with_pages = {package_of(name) for name in new.pages if (repository / name).is_file() and name not in removed}
    result = OwnPages(set(), {}, [])
    for name, source in new.pages.items():
        package = package_of(name)
        of_release = _language(package, new.digests.__contains__) or "python"
        language = _language(package, lambda name: (repository / name).is_file()) or of_release
        is_copied = package in offered and (language == of_release or not name.endswith(".md"))
        if is_copied or package not in with_pages or not (handout / source).is_file():
            continue
        result.names.add(name)
        content, wanted = content_of(repository / name), rendered(handout / source, language) or None
        if words_of(content) == words_of(wanted) or (content is None and source in old.digests):
            continue
        if content is None or _is_ours(repository, name, source, content):
            result.changes[name] = wanted
        elif old.digests.get(source) != new.digests[source]:
            result.kept.append(name)
    return result


def rendered(source: Path, language: Language) -> bytes:
    """Return the content that a page or picture has in `mine/`."""
    return _rendered(source.read_bytes(), language) if source.suffix == ".md" else source.read_bytes()


def _rendered(page: bytes, language: Language) -> bytes:
    return in_language(page.decode(errors="surrogateescape"), language).encode(errors="surrogateescape")


def _language(package: str, exists: Callable[[str], bool]) -> Language | None:
    if exists(f"{package}/roles.py"):
        return "python"
    return "go" if exists("mine/go.mod") else None


def _is_ours(repository: Path, name: str, source: str, content: bytes) -> bool:
    """Whether a page was handed out like this, or was made from any version of the course's copy."""
    handed_out = HandedOut(repository)
    if handed_out.has(name, content) or handed_out.has(source, content):
        return True
    pages = (_rendered(page, language) for page in _versions(repository, source) if page for language in LANGUAGES)
    return name.endswith(".md") and words_of(content) in map(words_of, pages)


def _versions(repository: Path, name: str) -> Iterator[bytes | None]:
    yield content_of(repository / name)
    for commit in git.commits(repository, name):
        yield git.content(repository, commit, name)


def words_of(content: bytes | None) -> list[bytes]:
    """Return a file without its white space, because git and editors change line endings."""
    return (content or b"").split()
