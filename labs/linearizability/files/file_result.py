"""The result for a history in a file, in words and as JSON."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import msgspec

from labs.linearizability.check_history import Verdict, has_transactions
from labs.linearizability.files.initial_values import Guess
from labs.linearizability.files.parsed_history import RecordedHistory
from labs.linearizability.non_string_values import is_list, shown, strip_marks, to_json_value
from labs.linearizability.operation_text import describe
from labs.linearizability.transactions.read_write_steps import reads_of
from labs.support.text import pluralize, printable_line, shown_part
from labs.traces.history import Operation

VERSION: Final = 1
"""The version of the format that `--json` prints."""
STRICT_SERIALIZABILITY_NOTE: Final = (
    "This verdict is about strict serializability only. It does not check weaker promises, such as serializability or"
    " snapshot isolation."
)


@dataclass(slots=True)
class FileResult:
    """What is known about one file so far."""

    file: Path
    recording: RecordedHistory
    verdict: Verdict
    seconds: float
    prefix: Sequence[Operation] | None = ()
    """An order of operations that explains all answers before the wrong one. None if `legal_prefix` found none."""
    guess: Guess | None = None
    """Another initial value of the keys, which may explain a refuted history."""

    @property
    def model(self) -> str:
        """The name of the consistency model that the history is checked against."""
        is_serial = self.recording.has_micro_operations or has_transactions(self.recording.operations)
        return "strictly serializable" if is_serial else "linearizable"

    def headline(self) -> str:
        """Return the verdict in one line."""
        sizes = [pluralize(number, plural.removesuffix("s")) for plural, number in self._sizes().items()]
        if self.recording.failed:
            sizes[0] += f" and {self.recording.failed:,} that failed"
        if self.verdict.ok is None:
            answer = "inconclusive"
        elif self.verdict.ok:
            answer = self.model
        else:
            answer = f"not {self.model}"
        return f"{self.file}: {answer} ({', '.join(sizes)}, {self.seconds:.2f} s)"

    def details(self) -> Iterator[str]:
        """Yield the lines of the explanation."""
        if self.verdict.explanation:
            yield self.verdict.explanation
        for place in sorted(self._places(self.verdict.operations)):
            yield f"  line {self.recording.lines[place]}: {describe(self.recording.operations[place])}"

    def notes(self) -> Iterator[str]:
        """Yield hints, and the limits of the verdict."""
        if undone := self.undone():
            yield undone
        if self.guess:
            start = f"as {shown(self.guess.value)}" if self.guess.value else "empty"
            advice = "pass this value with --initial" if self.guess.value else "leave out --initial"
            if self.guess.fits:
                yield f"The history is {self.model} if each key starts {start}. If that is so, {advice}."
            else:
                yield f"If each key starts {start}, {advice}, and check again."
        if all(each.return_ is None for each in self.recording.operations):
            yield "No operation has succeeded, so there was nothing to check."
        if self.recording.has_micro_operations:
            yield STRICT_SERIALIZABILITY_NOTE
        if self.recording.ignored:
            names = shown_part(", ".join(sorted(self.recording.ignored)))
            yield f"This verdict holds only if these ignored fields do not matter: {names}"

    def as_json(self) -> dict[str, Any]:
        """Return the result for `--json`."""
        recording, lines = self.recording, self.recording.lines
        sources = recording.sources or recording.text.split(b"\n")
        witness = self._places(self.verdict.operations)
        return {
            "version": VERSION,
            "file": printable_line(str(self.file)),
            **verdict_fields(self.verdict),
            **self._sizes(),
            "failed": recording.failed,
            "ignored_fields": sorted(recording.ignored),
            "notes": list(self.notes()),
            "witness": [{**_plain(sources[place]), "line": lines[place]} for place in witness],
            "legal_prefix": None if self.prefix is None else [lines[place] for place in self._places(self.prefix)],
            "seconds": round(self.seconds, 3),
        }

    def undone(self) -> str:
        """If the wrong answer has a value that a transaction wrote but did not commit, return a note that says so.

        Otherwise return "".
        """
        if self.verdict.anomaly != "value from nowhere":
            return ""
        reads = reads_of(self.verdict.operations[0])
        read_value = reads.get(self.verdict.key or "", "")
        for (key, value), line in self.recording.undone.items():
            if key != self.verdict.key:
                continue
            was_read = (value in read_value) if is_list(value) else (value == read_value)
            if was_read:
                return f"The transaction on line {line} wrote {shown(value)}, but it failed or wrote the key again."
        return ""

    def _sizes(self) -> dict[str, int]:
        operations = self.recording.operations
        keys = {key for each in operations for key in each.all_keys}
        return {"operations": len(operations), "keys": len(keys), "clients": len({each.client for each in operations})}

    def _places(self, wanted: Sequence[Operation]) -> list[int]:
        """Return the index of each wanted operation in the recording. Skip the puts that --initial has added."""
        if not wanted:
            return []
        places = {id(each): place for place, each in enumerate(self.recording.operations)}
        return [places[id(each)] for each in wanted if id(each) in places]


def verdict_fields(verdict: Verdict) -> dict[str, Any]:
    """Return the fields of a verdict for JSON."""
    return {
        "linearizable": verdict.ok,
        "anomaly": verdict.anomaly or None,
        "key": None if verdict.key is None else strip_marks(verdict.key),
        "explanation": strip_marks(verdict.explanation),
    }


def _plain(source: bytes | dict[str, Any]) -> Any:
    return msgspec.json.decode(source) if isinstance(source, bytes) else to_json_value(source)
