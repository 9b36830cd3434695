"""A failure carries its subject as a value."""

import pytest

from labs.cluster.failure_subjects import subject_of
from labs.testing import NoStart, about, expect_equal
from labs.traces.events import Subject


def test_the_inner_block_wins_for_each_field_and_a_comparison_adds_its_values():
    with pytest.raises(AssertionError) as raised, about(key="a", shard=3), about(asked="ck-1", key="b", instance=0):
        expect_equal("it", "x", "y")
    assert subject_of(raised.value) == Subject("ck-1", key="b", shard=3, instance=0, values=("x", "y"))


def test_arguments_of_other_types_leave_the_failure_a_failure():
    with pytest.raises(AssertionError) as raised, about(key=7, shard="x", values=[3, None]):
        raise AssertionError
    assert subject_of(raised.value) == Subject(key="7", values=("3", "None"))


def test_a_fixture_keeps_the_subject_of_the_error_that_it_words_anew():
    try:
        with about(view=2):
            raise AssertionError
    except AssertionError:
        assert subject_of(NoStart("no backup")) == Subject(view=2)
