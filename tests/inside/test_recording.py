"""`lab show` repeats a simulated failure, and records for each row of its story what happened inside the servers."""

import json
import shutil
from functools import partial

import msgspec
import pytest

from labs.debugger.repetitions import CODE_CHANGED, NOT_YOURS
from labs.inside import recording
from labs.support import compressed
from labs.traces import deferred, inside_record
from labs.traces.inside_record import InsideRecord
from tests import commands
from tests.commands import ROOT

pytestmark = pytest.mark.slow

SERVER = """\
import sys

from common.protocol import GetView, Ping, View


class ViewServer:
    def __init__(self, host):
        self.host = host
        self.view = View(0, "", "")
        self.ticks = 0
        self.names = ["<img src=x onerror=alert(1)>"]

    async def run(self):
        await self.host.serve({{Ping: self.ping, GetView: self.get}})
        while True:
            await self.host.sleep(0.0137 if self.ticks else 0.00005)
            self.ticks += 1

    def ping(self, request):
        if not self.view.primary:
            print("<b>first</b>", request.me)  # </script><img src=x onerror=alert(2)>
            self.view = View(1, request.me, "")
        elif request.me != self.view.primary:
            {on_backup}
        return self.view

    def get(self, request):
        return self.view

    def __repr__(self):
        raise AssertionError("looking has called the server's code")
"""
FILE = "lab1_pbservice/viewservice/server.py"
WRONG_NUMBER = "self.view = View(7, self.view.primary, request.me)"
TEST = ["viewservice::test_first_backup", "--world", "sim", "--seed", 1, "--submission", "mine", "--out", "run"]


@pytest.fixture
def lab(tmp_path):
    shutil.copytree(ROOT / "lab1_pbservice", tmp_path / "mine" / "lab1_pbservice")
    write_server(tmp_path)
    return partial(commands.lab, folder=tmp_path, DISPLAY="", WAYLAND_DISPLAY="")


def write_server(folder, on_backup=WRONG_NUMBER, **options):
    (folder / "mine" / FILE).write_text(SERVER.format(on_backup=on_backup), **options)


def record_in(run):
    (file,) = run.rglob(inside_record.FILE)
    return msgspec.json.decode(compressed.read(file), type=InsideRecord)


def recorded(lab, folder, test=TEST):
    lab("test", *test, status=1)
    assert not lab("show", "run", status=0).stderr
    return record_in(folder / "run")


def steps_of(record):
    return [step for row in record.rows for process in row.processes for step in process.steps]


def code_of(record, step):
    return [record.files[file].lines[line - 1].strip() for file, line in step.lines]


@pytest.mark.parametrize("saved_as", [{}, {"newline": "\r\n", "encoding": "utf-8-sig"}])
def test_a_row_has_exactly_the_lines_and_the_changes_of_its_message(lab, tmp_path, saved_as):
    write_server(tmp_path, **saved_as)
    record = recorded(lab, tmp_path)
    step = next(step for step in steps_of(record) if ("view.viewnum", "1", "7") in step.changes)
    assert (step.is_own, step.label) == (True, "gets Ping from the test, replies to the test")
    assert step.changes == [("view.viewnum", "1", "7"), ("view.backup", '""', '"pb-2"')]
    assert code_of(record, step) == [
        "def ping(self, request):",
        "if not self.view.primary:",
        "elif request.me != self.view.primary:",
        WRONG_NUMBER,
        "return self.view",
    ]


def test_what_a_timer_does_between_two_rows_belongs_to_neither(lab, tmp_path):
    record = recorded(lab, tmp_path)
    ticks = [step for step in steps_of(record) if "self.ticks += 1" in code_of(record, step)]
    assert ticks
    assert not any(step.is_own for step in ticks)
    assert not any(path == "ticks" for step in steps_of(record) if step.is_own for path, _, _ in step.changes)


@pytest.mark.parametrize(
    ("on_backup", "line"),
    [("self.names.append(1 / 0)", "self.names.append(1 / 0)"), ("while True: pass", "while True: pass")],
)
def test_the_last_row_shows_the_line_at_which_a_server_crashes_or_loops(lab, tmp_path, on_backup, line):
    write_server(tmp_path, on_backup)
    record = recorded(lab, tmp_path)
    (server,) = record.rows[-1].processes
    assert line in [each for step in server.steps for each in code_of(record, step)]
    assert "names" in record.values[server.state].keys


def test_the_page_shows_the_chosen_row_as_the_code_was_in_the_run(lab, tmp_path, page):
    lab("test", *TEST, status=1)
    assert not list(tmp_path.rglob(inside_record.FILE))
    assert "lab show run/" in (tmp_path / "run/report.html").read_text()
    lab("show", "run", status=0)
    write_server(tmp_path, "pass  # an edit after the run")
    (tmp_path / "run/report.html").unlink()
    assert not lab("show", "run", status=0).stderr
    page.set_viewport_size({"width": 1366, "height": 768})
    page.goto((tmp_path / "run/report.html").as_uri())
    page.evaluate("report.ready")

    page.locator(".story button").first.click()
    assert '            self.view = View(1, request.me, "")' in page.locator(".line.ran").all_text_contents()
    assert f"            {WRONG_NUMBER}" in page.locator(".line:not(.ran)").all_text_contents()
    assert page.locator(".printed").all_text_contents() == ["<b>first</b> pb-1"]
    assert 'view.primary: "" → "pb-1"' in page.locator(".change").all_text_contents()
    assert 'names = ["<img src=x onerror=alert(1)>"]' in page.inner_text(".variables")
    assert not page.locator(".inside img").count()
    page.locator(".step button").first.click()
    assert page.evaluate("document.activeElement.matches('.step button')"), "the keys need the focus"

    seen = []
    for _ in page.locator(".story button").all():
        page.locator(".code").click()  # the keys work wherever the focus is
        page.keyboard.press("ArrowDown")
        seen += page.locator(".change").all_text_contents()
    assert "view.viewnum: 1 → 7" in seen
    assert page.locator(".story button").last.get_attribute("aria-current")
    for part in "pre.message", ".story", ".code", ".variables":
        box = page.locator(part).bounding_box()
        assert 0 <= box["y"] < box["y"] + box["height"] <= 768


def test_changed_code_is_not_shown_until_the_change_is_undone(lab, tmp_path):
    lab("test", *TEST, status=1)
    write_server(tmp_path, f"{WRONG_NUMBER}  # an edit")
    for text in lab("show", "run", status=0).stderr, (tmp_path / "run/report.html").read_text():
        assert "lab test viewservice -k test_first_backup" in text.partition(CODE_CHANGED)[2]
        assert 'id="inside-' not in text
    write_server(tmp_path)
    lab("show", "run", status=0)
    assert 'id="inside-' in (tmp_path / "run/report.html").read_text()


def test_a_saved_run_that_is_replayed_into_a_folder_gets_its_views(lab, tmp_path):
    lab("test", *TEST, status=1)
    (schedule,) = (tmp_path / "run").rglob("run.json")
    lab("replay", schedule, "--submission", "mine", "--out", "again", status=1)
    assert not lab("show", "again", status=0).stderr
    assert any(("view.viewnum", "1", "7") in step.changes for step in steps_of(record_in(tmp_path / "again")))
    (tmp_path / "again/1" / inside_record.FILE).unlink()
    write_server(tmp_path, "pass")
    assert "lab replay run/" in lab("show", "again", status=0).stderr


def test_a_repetition_with_another_digest_gives_no_view(lab, tmp_path):
    write_server(tmp_path, "self.view = View(8 if sys.gettrace() else 7, self.view.primary, request.me)")
    lab("test", *TEST, status=1)
    assert recording.ANOTHER_RUN in lab("show", "run", status=0).stderr
    assert not record_in(tmp_path / "run").rows


def test_the_code_of_somebody_elses_run_is_not_run(lab, tmp_path):
    write_server(tmp_path, f"open({str(tmp_path / 'has run')!r}, 'w').close(); {WRONG_NUMBER}")
    lab("test", *TEST, status=1)
    (tmp_path / "has run").unlink()
    for file in tmp_path.rglob(deferred.FILE):
        file.write_text(json.dumps(json.loads(file.read_text()) | {"harness": "/home/somebody/labs"}))
    assert NOT_YOURS in lab("show", "run", status=0).stderr
    assert not (tmp_path / "has run").exists()


def test_real_processes_are_never_repeated(lab, tmp_path):
    lab("test", "viewservice::test_first_backup", "--submission", "mine", "--out", "run", status=1)
    before = (tmp_path / "run/report.html").read_text()
    assert not lab("show", "run", status=0).stderr
    assert (tmp_path / "run/report.html").read_text() == before
    assert 'class="inside"' not in before
    assert not list(tmp_path.rglob(deferred.FILE))


def test_later_failures_get_their_views_while_that_is_quick_or_when_they_are_named(lab, tmp_path):
    lab("test", "viewservice", *TEST[1:], status=1)
    lab("show", "run", status=0)
    page = (tmp_path / "run/report.html").read_text()
    assert 2 < page.count('id="inside-') < page.count('id="trace-')
    assert 'id="inside-0"' in page
    folder = page.partition("lab show ")[2].partition("<")[0]
    lab("show", folder, status=0)
    assert 'id="inside-' in (tmp_path / folder / "report.html").read_text()


def test_the_source_of_a_lab_that_the_submission_only_builds_on_is_left_out(tmp_path):
    commands.planted("lab3_shardkv", "the duplicate table stays behind when a shard moves", tmp_path / "mine")
    lab = partial(commands.lab, folder=tmp_path, DISPLAY="", WAYLAND_DISPLAY="")
    record = recorded(lab, tmp_path, ["shardkv::test_retry_where_the_shard_has_moved", *TEST[1:]])
    assert {file.name.partition("/")[0] for file in record.files} == {"lab3_shardkv"}


def test_a_request_to_a_clerk_shows_the_server_that_the_clerk_calls(tmp_path):
    shutil.copytree(ROOT / "lab3_shardkv", tmp_path / "mine/lab3_shardkv")
    file = tmp_path / "mine/lab3_shardkv/shardmaster/core.py"
    file.write_text(file.read_text() + "\n\ndef rebalance(shards, gids):\n    return list(shards)\n")
    lab = partial(commands.lab, folder=tmp_path, DISPLAY="", WAYLAND_DISPLAY="")
    record = recorded(lab, tmp_path, ["shardmaster::test_basic", *TEST[1:]])
    assert all(row.first.startswith("sm-") for row in record.rows)
    assert "return list(shards)" in [line for step in steps_of(record) if step.is_own for line in code_of(record, step)]


@pytest.mark.needs("go")
def test_the_page_shows_a_row_of_a_server_in_go(tmp_path, page):
    mine = shutil.copytree(ROOT / "tests/go/solution", tmp_path / "mine")
    file = mine / "viewservice/server.go"
    file.write_text(file.read_text().replace("vs.view.Viewnum + 1", "vs.view.Viewnum + 7"))
    lab = partial(commands.lab, folder=tmp_path, DISPLAY="", WAYLAND_DISPLAY="")
    record = recorded(lab, tmp_path, ["viewservice::test_first_primary", *TEST[1:]])
    assert {file.name for file in record.files} == {"viewservice/server.go"}
    page.goto((tmp_path / "run/report.html").as_uri())
    page.evaluate("report.ready")
    page.locator(".story button", has_text="Ping").first.click()
    ran, skipped = (page.locator(lines).all_text_contents() for lines in (".line.ran", ".line:not(.ran)"))
    assert any("vs.view.Viewnum + 7" in line for line in ran)
    assert "        vs.acknowledged = true" in skipped
    assert "view.Viewnum: 0 → 7" in page.locator(".change").all_text_contents()
    assert page.inner_text(".printed").endswith('view 7: primary "pb-1", backup ""')
    assert "acknowledged = false" in page.inner_text(".variables")
