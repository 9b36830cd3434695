"""Attach a `Subject` to the error that ends a test, so that nobody has to find it in the message."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import TypeVar

from msgspec.structs import asdict, replace

from labs.traces.events import Subject

E = TypeVar("E", bound=BaseException)


@contextmanager
def about(
    *,
    asked: str = "",
    request: str = "",
    sent: float | None = None,
    key: str = "",
    shard: int | None = None,
    instance: int | None = None,
    view: int | None = None,
    servers: Iterable[str] = (),
    values: Iterable[str] = (),
    rules: str = "",
) -> Iterator[None]:
    """Say what a failure inside this `with` block is about. The story and the table keep to this subject.

    `asked` is the clerk or server whose latest answer is checked, and `request` the name of the test's request to it,
    such as "Status". For an earlier request, `sent` is the time just before the test sent it. For a clerk's Get, Put
    or Append, `asked` and `key` are enough. `servers` are other servers that the message names, and `values` the texts
    in dispute. If blocks are nested, the inner one wins for each field.

    A check that watches many tests names the `rules` whose breach it shows, as in "A11 A12". If a test is about none
    of them, the failure points to these rules, and not to the test's hint.

    `expect_equal` supplies its values itself, and so does an operation that is not answered in time.
    """
    try:
        yield
    except Exception as error:
        # Whatever the test has passed, its failure must stay a failure.
        texts = str(asked), str(request), str(key)
        numbers = [number if isinstance(number, int) else None for number in (shard, instance, view)]
        lists = tuple(map(str, servers)), tuple(map(str, values))
        attach(error, Subject(*texts, numbers[0], numbers[1], numbers[2], *lists, sent, tuple(rules.split())))
        raise


def attach(error: E, subject: Subject) -> E:
    """Give an error those fields of the subject that it does not have yet, and return it."""
    known = {name: value for name, value in asdict(subject_of(error)).items() if value not in ("", None, ())}
    vars(error)["lab_subject"] = replace(subject, **known)
    return error


def subject_of(error: BaseException) -> Subject:
    """Return what an error is about, as far as the test has said so."""
    subject: Subject = vars(error).get("lab_subject", Subject())
    return subject
