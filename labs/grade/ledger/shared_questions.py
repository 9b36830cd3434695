"""Ask a question once for all the students whom it concerns. This module has no clock and no IO."""

from collections import defaultdict
from collections.abc import Hashable, Mapping, Sequence
from typing import Final, NamedTuple, get_args

from labs.grade.ledger.compute_grades import Ledger
from labs.grade.ledger.decisions import option
from labs.grade.ledger.grades import PENDING_REASONS, Answer, Question, QuestionKind
from labs.grade.ledger.team_questions import addressed, options_for

MAX_SIMILAR_QUESTIONS: Final = 3
"""More questions than this become one, if they have the same answers or can be answered in the same table."""
_WITHOUT_DECISION: Final = ("not tested", "not due")

_Asked = list[tuple[str, Question]]
"""Students, each with their own form of a question."""


class SharedQuestion(NamedTuple):
    """A question as staff see it."""

    kind: QuestionKind
    students: list[str]
    text: str
    details: list[str]
    """A line for each student, if the ids and the text do not say enough."""
    answers: list[Answer]

    @property
    def heading(self) -> str:
        """Whether staff have to decide something, or only to wait or to go on."""
        return "No grade yet" if self.kind in _WITHOUT_DECISION else "Please decide"


def share(ledger: Ledger, questions: Mapping[str, Sequence[Question]]) -> list[SharedQuestion]:
    """Return the questions of all students, each once, in the order in which staff should answer them."""
    similar: dict[Hashable, dict[Hashable, _Asked]] = defaultdict(lambda: defaultdict(list))
    for name, own in questions.items():
        for question in own:
            answers = _answers_for_anybody(name, question)
            tables = tuple(answer for answer in answers if answer.table)
            similar[question.kind, tables or answers][question.text, answers].append((name, question))
    shared = []
    for groups in similar.values():
        if len(groups) > MAX_SIMILAR_QUESTIONS:
            shared.append(_as_one(ledger, [pair for group in groups.values() for pair in group]))
        else:
            shared += [_as_one(ledger, group) for group in groups.values()]
    return sorted(shared, key=lambda each: get_args(QuestionKind).index(each.kind))


def _answers_for_anybody(name: str, question: Question) -> tuple[Answer, ...]:
    return tuple(_readdressed(answer, name, "") for answer in question.answers)


def _readdressed(answer: Answer, name: str, whom: str) -> Answer:
    """Like `addressed`. But the number in `--choose` means something only for the student whom it names."""
    return answer if "--choose" in answer.options else addressed(answer, name, whom)


def _as_one(ledger: Ledger, asked: _Asked) -> SharedQuestion:
    """Return one question for these students. It has the answers that they all have."""
    first_name, first = asked[0]
    names = list(dict.fromkeys(name for name, _ in asked))
    common = set.intersection(*(set(_answers_for_anybody(name, question)) for name, question in asked))
    own_answers = zip(first.answers, _answers_for_anybody(first_name, first), strict=True)
    whom = _whom(ledger, names)
    answers = [_readdressed(answer, first_name, whom) for answer, general in own_answers if general in common]
    if any(question.text != first.text for _, question in asked):
        details = [f"{_label(ledger, name)}: {question.text}" for name, question in asked]
        return SharedQuestion(first.kind, names, PENDING_REASONS[first.kind], details, answers)
    details = [_label(ledger, name) for name in names] if first.kind == "no work" else []
    return SharedQuestion(first.kind, names, first.text, details, answers)


def _whom(ledger: Ledger, names: list[str]) -> str:
    """Return the options that name exactly these students."""
    team = ledger.students[names[0]].work.team
    if team and len(names) > 1:
        return options_for(ledger, team, names)
    return " ".join(option("student", name) for name in names)


def _label(ledger: Ledger, name: str) -> str:
    work = ledger.students[name].work
    label = name if work.name == name else f"{name} ({work.name})"
    return f"{label}, team {work.team}" if work.team else label
