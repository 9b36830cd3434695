"""Finding the folded hints in a page, however its author has saved it."""

import pytest

from labs.course.assignment_hints import UnclosedHint, hints_of_stage, without_empty_hints, without_hints

HINT = "<details>\n<summary>Hint 1: a question</summary>\n\nWhy?\n\n</details>"


@pytest.mark.parametrize(
    "hint",
    [
        HINT,
        "<details><summary>Hint</summary>Why?</details>",
        "<DETAILS open>\n\n<Summary class='x'> <b>HINT</b> 2 </Summary>\nWhy?\n</DETAILS >  ",
        "<details>\n<summary>\n\n💡 **Hints**\n\n</summary>\n\nWhy?\n</details>",
        HINT.replace("Why?", "<details>\n<summary>The answer</summary>\n\nBecause.\n\n</details>\n\nReally."),
        HINT.replace("Why?", HINT),
        HINT.replace("Why?", "```html\n</details>\n## Stage 2\n```\n\nOr `</details>`.\n\n## A heading"),
        HINT.replace("Why?", "One ` backtick.").replace("\n\n</", "\n</"),
    ],
)
@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_a_hint_goes_with_its_empty_line(hint, newline):
    page = f"\ufeff## Stage 1: Begin\n\n{hint}\n\nThe `end`.\n".replace("\n", newline)
    assert without_hints(page) == "\ufeff## Stage 1: Begin\n\nThe `end`.\n".replace("\n", newline)
    assert len(hints_of_stage(page, 1)) == 1


@pytest.mark.parametrize(
    "page",
    [
        HINT.replace("Hint 1", "Hinterland"),
        HINT.replace("Hint 1", "No hint"),
        f"````md\n```\n{HINT}\n```\n````\n",
        f"- An example:\n\n  ~~~\n{HINT}\n  ~~~\n",
        "Write `<details><summary>Hint</summary>` first.",
        "<details>\n<summary>Never closed, but no hint</summary>\n",
    ],
)
def test_other_details_and_examples_stay(page):
    assert without_hints(page) == page


def test_a_hint_may_be_indented_in_a_list():
    indented = "\n".join(f"   {line}".rstrip() for line in HINT.replace("Why?", "- a\n  - b").split("\n"))
    page = f"## Stage 1\n\n1. One.\n\n{indented}\n\n2. Two.\n"
    assert without_hints(page) == "## Stage 1\n\n1. One.\n\n2. Two.\n"
    assert hints_of_stage(page, 1)[0].body == "- a\n  - b"


def test_a_hint_belongs_to_the_stage_above_it():
    second = HINT.replace("1: a question", "2: **an** `approach`")
    page = "\n\n".join([HINT, "## Stage 1: A", HINT, "### More", second, "## Stage 12: B", HINT, "## Points", HINT])
    assert [hint.title for hint in hints_of_stage(page, 1)] == ["Hint 1: a question", "Hint 2: an approach"]
    assert [hint.body for hint in hints_of_stage(page, 12)] == ["Why?"]
    assert hints_of_stage(page, 2) == []


@pytest.mark.parametrize("rest", ["", HINT, "## Stage 2\n\n</details>"])
def test_a_hint_that_is_never_closed_is_an_error_only_if_it_must_go(rest):
    page = f"## Stage 1\n\n{HINT.removesuffix('</details>')}{rest}"
    with pytest.raises(UnclosedHint, match="line 3"):
        without_hints(page)
    assert without_empty_hints(page) == page
