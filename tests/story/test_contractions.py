"""The terminal leaves out only such words as the reader can restore."""

import pytest

from labs.story.lines import Line, texts_of

OLD, NEW = 'Write(client=7, key="a", value="old")', 'Write(client=7, key="a", value="new")'


@pytest.mark.parametrize(
    ("texts", "last"),
    [
        ([OLD, OLD], "Write(as above)"),
        ([OLD, f"Forward(viewnum=2, writes=[{OLD}])"], "Forward(viewnum=2, writes=[Write(as above)])"),
        ([f"Forward({OLD})", OLD], "Write(as above)"),
        ([OLD, NEW, OLD], OLD),
        ([OLD, f"{'x' * 100} {NEW} {'x' * 100}", OLD], OLD),
        (['Read(key="a")'] * 2, 'Read(key="a")'),
        (['Found(config=Config(num=1)) → Value(value="")'], 'Found(Config(num=1)) → Value("")'),
        (["Decision(n=1, old=Config(num=1))"], "Decision(n=1, old=Config(num=1))"),
        (['Join(["kv-1-0", "kv-1-1"], ["kv-1-0", "kv-2-0"])'], 'Join([kv-1-0,1], ["kv-1-0", "kv-2-0"])'),
        (['Put("op=Op(", "Value(value=")'], 'Put("op=Op(", "Value(value=")'),
    ],
)
def test_a_repetition_is_left_out(texts, last):
    assert texts_of([Line(0, text) for text in texts], 78)[-1] == last


@pytest.mark.parametrize(
    ("length", "ending"), [(10, "s → Done() (3 equal calls not shown)"), (35, "→ Done (+3 equal)")]
)
def test_a_line_is_tightened_only_if_that_saves_a_row(length, ending):
    line = Line(0, f"{'a' * length} until 0.5000 s → Done() (3 equal calls not shown)")
    assert texts_of([line], 78) == [f"{'a' * length} until 0.5000 {ending}"]
