"""Test the lines that `state` prints, and those for the changes of a step."""

from labs.debugger.state_lines import MAX_ENTRIES_SHOWN, MAX_LINES, change_line, change_text, state_lines
from labs.traces.variables import Change, Value, changes
from tests.simulation.test_python_variables import Thing, read


def lines(state, earlier=None, names=()):
    return [line.plain.strip() for line in state_lines(state, earlier, names)]


def step(old, new):
    return [change_line(change_text("a", change)).plain for change in changes(old, new)]


def table(**changed):
    return {f"k{number}": Thing(ballot=number) for number in range(100)} | changed


def test_a_large_set_is_one_line():
    assert lines(read(seen=set(range(500, 700)))) == ["seen = {500, 501, 502, … 699} (200 members)"]


def test_a_large_table_shows_its_size_and_its_last_entries():
    first, *entries = lines(read(table=table()))
    assert first == "table has 100 entries, which end with:"
    assert len(entries) == MAX_ENTRIES_SHOWN
    assert entries[-1] == 'table["k99"] = Thing(ballot=99)'


def test_a_name_finds_parts_that_have_no_line_of_their_own():
    state = read(table=table(), core=Thing(promised=3, other=4))
    assert lines(state, names=["promised", "table[k0]"]) == ['table["k0"] = Thing(ballot=0)', "core.promised = 3"]


def test_the_number_of_lines_is_limited():
    *shown, last = lines(read(log=[Thing(ballot=1)] * 300), names=["ballot"])
    assert len(shown) == MAX_LINES
    assert last.startswith(f"… and {300 - MAX_LINES} more lines")


def test_state_marks_what_has_changed_since_an_earlier_look():
    assert lines(read(same=1, changed=2, added=3), read(same=1, changed=1, removed=4)) == [
        "same = 1",
        "changed = 2  (was 1)",
        "added = 3  (new)",
        "removed is gone, was 4",
    ]


def test_a_step_reports_a_change_of_an_entry_that_state_leaves_out():
    assert step(read(table=table()), read(table=table(k0=Thing(ballot=7)))) == ['a.table["k0"].ballot: 0 → 7']


def test_a_step_reports_the_growth_of_a_huge_list():
    assert step(read(log=[0] * 5000), read(log=[0] * 5001)) == ["len(a.log): 5000 → 5001"]


def test_no_control_character_reaches_the_terminal():
    state = Value("S", "record", {"\x1b[2J": Value("\x07")})
    assert lines(state) == [r"\x1b[2J = \x07"]
    assert change_line(change_text("a", Change("\x1b", Value("\r"), Value("\n")))).plain == r"a.\x1b: \r → \n"
