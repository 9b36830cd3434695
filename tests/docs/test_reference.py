"""Check that docs/authors/reference.md shows the current docstrings of all public names."""

import pytest

from docs.tools import reference
from labs import layout, testing


def test_the_page_is_up_to_date() -> None:
    assert reference.PAGE.read_text(encoding="utf-8") == reference.page(), "run `python -m docs.tools.reference`"


def test_the_page_has_every_public_name_and_inherited_methods() -> None:
    page = reference.page()
    assert not [name for name in (*testing.__all__, *layout.__all__, "Host", "Disk") if f"#### `{name}`" not in page]
    assert "- `bytes_to(" in page
    assert "stop_recording(" not in page


def test_a_public_name_needs_a_docstring() -> None:
    with pytest.raises(ValueError, match="Write a docstring for `source"):
        list(reference.describe("docs.tools.reference", "source", set()))


def test_only_members_that_exist_are_left_out() -> None:
    for name, hidden in reference.HARNESS_ONLY.items():
        kind = getattr(testing, name, None) or getattr(layout, name)
        assert set(hidden.split()) <= reference.members(kind, set()).keys(), name
