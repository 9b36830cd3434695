"""What the summary said before a routine step, such as a correction. The step prints only what is new."""

import re
from collections.abc import Collection, Iterable, Mapping

from rich.text import Text

from labs.grade.ledger import grade_changes
from labs.grade.ledger.grades import Grade, Question
from labs.support.text import printable_line, truncate_middle


class AlreadyShown:
    """The notes and questions that staff have seen."""

    def __init__(self, grades: Mapping[str, Grade], notes: Iterable[Text]) -> None:
        self._grades = dict(grades)
        self._notes = [_parts(note) for note in notes]

    def new_notes(self, notes: Iterable[Text], grades: dict[str, Grade]) -> list[Text]:
        """Return the notes that say something new, and those that list a student whose grade has changed.

        So if staff correct a grade that is not exported, they are told why. A list that has only lost names is not new.
        """
        changed = [change.new for change in grade_changes.changes(self._grades, grades)]
        return [note for note in notes if not self._has_note(note) or _lists_any(note, changed)]

    def _has_note(self, note: Text) -> bool:
        parts = _parts(note)
        return any(parts <= earlier for earlier in self._notes)

    def new_questions(self, questions: Mapping[str, list[Question]]) -> dict[str, list[Question]]:
        """Return the questions that are new for any of their students, or whose answers have changed, by student."""
        new = {each.text for name, own in questions.items() for each in own if not self._has_question(name, each)}
        return {name: [each for each in own if each.text in new] for name, own in questions.items()}

    def _has_question(self, name: str, question: Question) -> bool:
        return name in self._grades and question in self._grades[name].questions

    def reminder(self, grades: Mapping[str, Grade], has_old_warnings: bool) -> str:
        """Return one sentence about all that still needs attention and is not printed again, or ""."""
        printed = self.new_questions({name: grade.questions for name, grade in grades.items()})
        asked = [name for name, grade in grades.items() if grade.questions != printed[name]]
        if asked:
            names = truncate_middle(", ".join(asked))
            return printable_line(f"Earlier questions are open for {names}.")
        return "Earlier warnings still apply." if has_old_warnings else ""


def _parts(note: Text) -> set[str]:
    """Split a note such as "Left unchanged (excused): ann; bob" into its heading and its items."""
    return set(re.split(r"[:;] ", note.plain))


def _lists_any(note: Text, grades: Collection[Grade]) -> bool:
    names = [name for grade in grades for name in (grade.id, grade.name_and_id)]
    beginnings = tuple(f"{name} " for name in names)
    return any(f"{part} ".startswith(beginnings) for part in _parts(note))
