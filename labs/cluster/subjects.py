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

    A check that watches many tests names the `rules` whose breach it shows, as in "A11 A12". The failure then names
    these rules instead of the test's. If the test is about none of them, its "Catches" is left out, too.

    `expect_equal` supplies its values itself, and so does an operation that is not answered in time.
    """
    try:
        yield
    except Exception as error:
        # Convert the arguments: if the test has passed a wrong type, that must not turn its failure into a crash.
        subject = Subject(
            asked=str(asked),
            request=str(request),
            key=str(key),
            shard=_int_or_none(shard),
            instance=_int_or_none(instance),
            view=_int_or_none(view),
            servers=tuple(map(str, servers)),
            values=tuple(map(str, values)),
            sent=sent,
            rules=tuple(rules.split()),
        )
        attach(error, subject)
        raise


def _int_or_none(value: object) -> int | None:
    return value if isinstance(value, int) else None


def attach(error: E, subject: Subject) -> E:
    """Give an error those fields of the subject that it does not have yet, and return it."""
    known = {name: value for name, value in asdict(subject_of(error)).items() if value not in ("", None, ())}
    vars(error)["lab_subject"] = replace(subject, **known)
    return error


def subject_of(error: BaseException) -> Subject:
    """Return what an error is about, as far as the test has said so."""
    subject: Subject = vars(error).get("lab_subject", Subject())
    return subject
