"""Changes of an assignment's text."""

from labs.course.assignment_passages import find, without_rule, without_tests
from labs.support.markdown import Replacement, apply

RULES = """Rules:

- **A1.** First, which has
  two lines.

  ![A picture](a.svg)

  - And a detail.
- **A10.** Second (rule A1).

The end.
"""


def test_a_rule_goes_with_all_that_is_indented_below_it():
    assert apply(RULES, without_rule(RULES, "A1")) == "Rules:\n\n- **A10.** Second.\n\nThe end.\n"


def test_a_permission_takes_the_place_of_a_rule():
    assert "Rules:\n\n- You may.\n- **A10.**" in apply(RULES, without_rule(RULES, "A1", "You may."))


def test_words_are_found_across_lines_and_only_if_they_are_unique():
    found = find(RULES, "which has two … picture")
    assert RULES[found.start : found.end] == "which has\n  two lines.\n\n  ![A picture"
    assert find(RULES, "A1") is None
    assert find(RULES, "third") is None


def test_an_outer_change_wins_and_then_the_first():
    assert (
        apply("one two three", [Replacement(4, 7, "2"), Replacement(4, 13, "rest"), Replacement(4, 13, "other")])
        == "one rest"
    )


def test_only_a_changed_paragraph_is_wrapped_again():
    text = "short\nlines\n\n- an item\n  of a list\n- short\n  lines\n"
    changed = apply(text, [find(text, "item")._replace(new="word " * 30)])
    assert changed == f"short\nlines\n\n- an{' word' * 25}\n {' word' * 5} of a list\n- short\n  lines\n"


def test_code_is_never_wrapped():
    text = "Run:\n\n```sh\n./lab test   # now\n./lab pack\n```\n"
    assert apply(text, [find(text, "now")._replace(new="later")]) == text.replace("now", "later")


def test_a_test_is_removed_only_where_its_title_stands_alone():
    text = '| Forgetting | a hint |\n| Forgetting less | Forgetting |\n\n- Part A: "Forgetting"\n- Forgetting is hard\n'
    kept = "| Forgetting less | Forgetting |\n\n- Forgetting is hard\n"
    assert apply(text, without_tests(text, {"Forgetting"})) == kept


def test_a_table_goes_with_its_last_row():
    text = "Before.\n\n| test | look at |\n|---|---|\n| One | a |\n| Two | b |\n\nAfter.\n"
    assert apply(text, without_tests(text, ["One"])) == text.replace("| One | a |\n", "")
    assert apply(text, without_tests(text, ["One", "Two"])) == "Before.\n\nAfter.\n"


def test_the_tags_of_a_new_hint_keep_their_lines():
    hint = "<details>\n<summary>Hint</summary>\n\nWhy?\n</details>"
    assert apply("old\n", [Replacement(0, 3, hint)]) == f"{hint}\n"
