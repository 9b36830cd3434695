"""Check that a story has its failing operation and its subject, and says only what the trace shows."""

import re

import msgspec

from labs.course import inherited_course
from labs.story import telling
from labs.traces import events
from tests.story.evidence import check_lines


def check_story(header, trace):
    story = telling.story_of(header, trace, inherited_course())
    verdict = msgspec.convert(trace[-1].body, events.RunVerdict)
    subject, text = verdict.subject, "\n".join(line.text for line in story.lines)
    check_lines(story, trace)
    assert len(story.rows) <= telling.ROWS
    if verdict.symptom == "stop":
        assert all(f"{name} ends by itself" in story.lines[-1].text for name in subject.servers)
        return
    if subject.asked:
        assert subject.asked in story.lines[-1].text
        assert (subject.request or quoted_key(subject)) in story.lines[-1].text
    if re.match(r'(\w+ \w+: )?(Get|Put|Append)\("', trace[-1].text):
        assert subject.asked
        assert subject.key
    if subject.key and any(event.text == "shardkv" for event in trace):
        assert f"of shard {subject.shard}" in story.heading
        assert subject.shard is not None
    check_subject(subject, story, trace)
    if any(event.text.startswith(events.EPISODE_BEGINS) for event in trace[: story.lines[-1].event]):
        stopped = next(at for at, event in enumerate(trace) if event.text.startswith(events.EPISODE_BEGINS))
        sent = [event.id for event in trace[:stopped] if event.kind in ("request", "reply")]
        assert any(sent[-1] in line.calls for line in story.lines), text


def quoted_key(subject):
    return msgspec.json.encode(subject.key).decode()[:20]


def check_subject(subject, story, trace):
    """The messages of the story name the instance or shard of the failure, and no other one alone.

    One line may: the step of an episode, or the move of a table of executed requests while a client retries.
    """
    has_a_cause = any(event.text.startswith(events.EPISODE_BEGINS) or event.kind == "lose reply" for event in trace)
    lines = [line for line in story.lines[:-1] if not re.search("key=|DoneUpTo", line.text)]  # other meanings of seq
    for field, number in (("seq", subject.instance), ("shard", subject.shard)):
        if number is None:
            continue
        assert str(number) in story.heading
        named = [{*re.findall(rf"\b{field}=(\d+)", line.text)} for line in lines]
        others = [numbers for numbers in named if numbers and str(number) not in numbers]
        assert len(others) <= has_a_cause, story.rows
