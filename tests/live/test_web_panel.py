"""Test the panel of `lab up --web` in a real browser: its buttons work, and other web pages cannot use it."""

import http.client
import os
import re
import signal
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

import pytest
from playwright.sync_api import Page, expect

from labs.report.headless_browser import wait_until
from tests.commands import refused
from tests.live.sessions import NOTHING_LEFT, PATIENT, SOON, UP, script, up
from tests.live.tunnel import reserved_port, tunnel

pytestmark = pytest.mark.slow


WITHIN: Final = 1000 * SOON
"""The time limit for every change of the page, in milliseconds. The machine may be slow."""


class Live:
    """A session of `lab up` with a panel."""

    def __init__(self, lab: str, folder: Path, *options: str) -> None:
        self.run = folder / "run"
        self.process = subprocess.Popen(
            [*UP, lab, "--web", "--out", str(self.run), *PATIENT, *options],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            text=True,
            env=os.environ | {"PYTHONUNBUFFERED": "1"},
        )
        assert self.process.stdout
        self.url = next(found[0] for line in self.process.stdout if (found := re.search(r"http://127\S+", line)))
        self.address = urlsplit(self.url).netloc

    def end(self) -> str:
        """End the session, and return the rest of its output."""
        self.process.send_signal(signal.SIGTERM)
        said, _ = self.process.communicate(timeout=SOON)
        return said

    def link(self, src: str, dst: str) -> Path:
        """Return the socket file of a link."""
        (net,) = self.run.glob("*/net")
        return net / src / dst

    def ask(self, path: str, **headers: str) -> tuple[int, http.client.HTTPMessage]:
        """Send a request without the browser. Return the status and the headers of the response."""
        connection = http.client.HTTPConnection(self.address, timeout=SOON)
        connection.request("GET", path, headers={name.replace("_", "-"): value for name, value in headers.items()})
        answer = connection.getresponse()
        connection.close()
        return answer.status, answer.headers


@contextmanager
def live(lab: str, folder: Path, *options: str) -> Iterator[Live]:
    """Run a session, and check that it leaves nothing behind."""
    session = Live(lab, folder, *options)
    try:
        yield session
    except BaseException:
        session.process.kill()
        raise
    assert session.end().splitlines()[-1] == NOTHING_LEFT


@pytest.fixture(scope="module")
def lab1(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Live]:
    """A session with lab 1 for all tests that do not change it permanently."""
    with live("lab1", tmp_path_factory.mktemp("panel"), "--servers", "4") as session:
        yield session


@pytest.fixture
def panel(page: Page, lab1: Live) -> Page:
    """The panel of the shared session."""
    return show(page, lab1)


def show(page: Page, session: Live) -> Page:
    """Open the panel of a session."""
    page.set_default_timeout(WITHIN)
    expect.set_options(timeout=WITHIN)
    page.goto(session.url)
    page.wait_for_selector(".node")
    return page


def node(page: Page, name: str) -> str:
    """Return the description of a server in the picture."""
    return page.locator(f'.node[aria-label^="{name}:"]').get_attribute("aria-label") or ""


def select_link(page: Page, src: str, dst: str) -> None:
    """Click on a link in the picture."""
    page.locator(f'[data-link="{src} {dst}"] .reach').dispatch_event("click")
    expect(page.locator("#about h2")).to_have_text(f"{src} → {dst}")


def test_only_a_dead_server_has_a_dashed_frame(page: Page, tmp_path: Path) -> None:
    with live("lab1", tmp_path, "--servers", "5") as session:
        show(page, session)
        for line in "kill pb-5", "pause pb-4", "cut pb-1 vs":
            page.evaluate("(line) => panel._do(line)", line)
        expect(page.locator('.node[aria-label^="pb-1:"] .duty')).to_have_text(["believes it is", "primary (view 2)"])
        expect(page.locator(".node.is-backup")).to_have_count(1)
        is_dashed = "(node) => getComputedStyle(node.querySelector('.body')).strokeDasharray !== 'none'"
        dashed = [each for each in page.locator(".node").all() if each.evaluate(is_dashed)]
        assert [each.locator(".name").text_content() for each in dashed] == ["pb-5"]


# --- the buttons work ------------------------------------------------------------------------------------------------


def test_the_cut_button_removes_the_socket_file(panel: Page, lab1: Live) -> None:
    assert lab1.link("pb-4", "vs").exists()
    select_link(panel, "pb-4", "vs")
    panel.get_by_role("button", name="Cut", exact=True).click()
    wait_until(panel, lambda: not lab1.link("pb-4", "vs").exists(), "the socket file to be gone")
    expect(panel.locator('[data-link="pb-4 vs"]')).to_have_class(re.compile(r"\bcut\b"))
    panel.get_by_role("button", name="Join", exact=True).click()
    wait_until(panel, lab1.link("pb-4", "vs").exists, "the socket file to be there again")
    expect(panel.locator('[data-link="pb-4 vs"]')).not_to_have_class(re.compile(r"\bcut\b"))


def test_held_requests_are_delivered_and_dropped_one_by_one(panel: Page) -> None:
    select_link(panel, "pb-4", "vs")
    panel.get_by_role("button", name="Hold", exact=True).click()
    held = panel.locator(".held li")
    expect(held.first).to_contain_text("Ping(")
    number = held.first.locator("code").inner_text().split(":")[0]
    held.first.get_by_role("button", name="Deliver").click()
    expect(panel.locator(".transcript")).to_contain_text(f"> deliver pb-4 vs {number}")
    expect(panel.locator(".held code", has_text=re.compile(f"^{number}: "))).to_have_count(0)
    held.first.get_by_role("button", name="Drop").click()
    expect(panel.locator(".transcript")).to_contain_text("is lost")
    panel.get_by_role("button", name="Release all").click()
    expect(panel.locator(".held")).to_have_count(0)


@pytest.mark.parametrize("by", ["mouse", "keyboard"])
def test_a_pressed_button_stays_while_the_picture_changes(panel: Page, by: str) -> None:
    select_link(panel, "pb-4", "vs")
    panel.get_by_role("button", name="Hold", exact=True).click()
    held = panel.locator(".held li")
    badge = panel.locator('[data-link="pb-4 vs"] .mark')
    expect(held.first).to_contain_text("Ping(")
    button = held.first.get_by_role("button", name="Drop")
    button.hover()
    button.focus()
    if by == "mouse":
        panel.mouse.down()
    else:
        panel.keyboard.down("Space")
    before = badge.text_content()
    wait_until(panel, lambda: badge.text_content() != before, "another Ping to be held")
    number = held.first.locator("code").inner_text().split(":")[0]
    if by == "mouse":
        panel.mouse.up()
    else:
        panel.keyboard.up("Space")
    expect(panel.locator(".transcript li").last).to_contain_text(f"> drop pb-4 vs {number}")
    expect(panel.locator(".held code", has_text=re.compile(f"^{number}: "))).to_have_count(0)
    panel.get_by_role("button", name="Release all").click()
    expect(panel.locator(".held")).to_have_count(0)


def test_the_answer_to_an_operation_is_shown(panel: Page) -> None:
    panel.get_by_label("command", exact=True).first.select_option(label="put")
    panel.get_by_label("key", exact=True).fill("a b")
    panel.get_by_label("value", exact=True).fill('1 "two"')
    panel.get_by_role("button", name="Run", exact=True).click()
    expect(panel.locator(".answer")).to_contain_text("done")
    expect(panel.locator(".transcript li", has_text=re.compile("> put .a b"))).to_have_count(1)
    panel.get_by_role("tab", name="History").click()
    first = panel.locator(".history tbody tr").first
    expect(first).to_contain_text(r'put a b "1 \"two\""')
    expect(first.locator("td").last).to_have_text(re.compile(r"^[\d.]+ m?s$"))


def test_faults_of_a_link_can_be_set_and_removed(panel: Page) -> None:
    select_link(panel, "pb-4", "vs")
    panel.get_by_label("delay in s").fill("0.01")
    panel.get_by_label("duplicated %").fill("20")
    panel.get_by_role("button", name="Set").click()
    expect(panel.locator("#about .head p")).to_contain_text("20% of requests duplicated, requests delayed by 0.01 s")
    panel.get_by_role("button", name="No faults").click()
    expect(panel.locator("#about .head p")).to_have_text("up")


def test_after_a_kill_another_server_is_shown_as_primary(page: Page, tmp_path: Path) -> None:
    with live("lab1", tmp_path) as session:
        show(page, session)
        page.locator('.node[aria-label^="pb-1:"]').click()
        page.get_by_role("button", name="Kill", exact=True).click()
        expect(page.locator('.node[aria-label^="pb-1:"]')).to_have_class(re.compile(r"\bdead\b"))
        # On a very busy machine, the idle server may have become backup earlier, and be the primary now.
        expect(page.locator("#headline")).to_contain_text(re.compile("primary pb-[23]"))
        primary = page.locator(".node.is-primary")
        expect(primary).to_have_attribute("aria-label", re.compile("^pb-[23]: primary"))
        assert not session.link("pb-2", "pb-1").exists()
        page.get_by_role("button", name="Restart", exact=True).click()
        expect(page.locator('.node[aria-label^="pb-1:"]')).to_have_class(re.compile(r"\brunning\b"))
        assert session.end().splitlines()[-1] == NOTHING_LEFT
        expect(page.locator("#lost")).to_be_visible()
        session.end = lambda: NOTHING_LEFT  # type: ignore[method-assign]


def test_a_disk_can_fail_and_be_lost(page: Page, tmp_path: Path) -> None:
    with live("kvpaxos", tmp_path, "--disks") as session:
        show(page, session)
        page.locator('.node[aria-label^="kv-2:"]').click()
        page.get_by_role("button", name="Disk: slow").click()
        expect(page.locator("#about .head p")).to_contain_text("disk: 1 s slower")
        page.get_by_role("button", name="Disk: sound").click()
        expect(page.locator("#about .head p")).not_to_contain_text("disk")
        page.get_by_role("button", name="Kill", exact=True).click()
        page.get_by_role("button", name="Disk: lost").click()
        page.get_by_role("button", name="Restart", exact=True).click()
        expect(page.locator('.node[aria-label^="kv-2:"]')).to_have_class(re.compile(r"\brunning\b"))


def test_new_events_appear_in_the_diagram(panel: Page) -> None:
    expect(panel.locator("#table thead")).to_contain_text("primary")
    panel.get_by_role("tab", name="Space-time diagram").click()
    expect(panel.locator(".diagram canvas").first).to_be_visible()
    count = panel.evaluate("panel.diagram.trace.length")
    assert count > 0
    wait_until(panel, lambda: panel.evaluate("panel.diagram.trace.length") > count, "more events")


def test_the_panel_can_be_used_with_the_keyboard(panel: Page) -> None:
    panel.locator('.node[aria-label^="pb-3:"]').focus()
    panel.keyboard.press("Enter")
    expect(panel.locator("#about h2")).to_contain_text("pb-3")
    panel.keyboard.press("Escape")
    expect(panel.locator("#about h2")).to_have_count(0)
    panel.keyboard.press("/")
    panel.keyboard.type("log pb-")
    panel.keyboard.press("Tab")
    expect(panel.locator(".offers")).to_contain_text("pb-2   pb-3")
    panel.keyboard.type("2 1")
    panel.keyboard.press("Enter")
    expect(panel.locator(".transcript")).to_contain_text("> log pb-2 1")
    expect(panel.get_by_label("command", exact=True).last).to_have_value("")
    panel.keyboard.press("ArrowUp")
    expect(panel.get_by_label("command", exact=True).last).to_have_value("log pb-2 1")


def test_the_session_is_saved_as_a_script_and_as_a_test(panel: Page) -> None:
    panel.get_by_role("textbox", name="command").fill("put saved 1")
    panel.keyboard.press("Enter")
    expect(panel.locator(".transcript")).to_contain_text("> put saved 1")
    for button, line in (("Save script", "put saved 1"), ("Save test", '    await asking.put(ck_1, "saved", "1")')):
        with panel.expect_download() as download:
            panel.get_by_role("button", name=button).click()
        assert line in Path(download.value.path()).read_text().splitlines()


@pytest.mark.parametrize("line", ["quit", "run {file}"])
def test_quit_in_the_panel_ends_the_session(page: Page, tmp_path: Path, line: str) -> None:
    session = Live("counter", tmp_path)
    try:
        command_line = show(page, session).get_by_role("textbox", name="command", exact=True)
        command_line.fill(line.format(file=script(tmp_path, "quit", "wait 500")))
        command_line.press("Enter")
        expect(page.get_by_role("log")).to_contain_text("the session ends", timeout=WITHIN)
        output, _ = session.process.communicate(timeout=SOON)
    finally:
        session.process.kill()
    assert session.process.returncode == 0
    assert output.splitlines()[-1] == NOTHING_LEFT


def test_light_dark_and_small_windows(panel: Page) -> None:
    paper = "getComputedStyle(document.body).backgroundColor"
    button = panel.get_by_role("button", name="Theme")
    button.click()
    light = panel.evaluate(paper)
    button.click()
    assert panel.evaluate(paper) != light
    panel.set_viewport_size({"width": 420, "height": 800})
    assert panel.evaluate("document.documentElement.scrollWidth") <= 420


def test_shards_are_shown_with_their_owners(page: Page, tmp_path: Path) -> None:
    with live("lab3", tmp_path) as session:
        show(page, session)
        expect(page.locator(".heading").first).to_contain_text("group 100 · owner of 0 1 2 3 4 5 6 7 8 9")
        page.keyboard.press("/")
        page.keyboard.type("join 101\n")
        expect(page.locator(".heading").last).to_contain_text("group 101 · owner of 5 6 7 8 9")
        for server in ("kv-100-0", "kv-101-0"):
            expect(page.locator("#table tr", has_text=server).locator(".strong")).to_have_count(5)


# --- other web pages cannot use the panel ----------------------------------------------------------------------------

UPGRADE: Final = {
    "Connection": "Upgrade",
    "Upgrade": "websocket",
    "Sec_WebSocket_Version": "13",
    "Sec_WebSocket_Key": "dGhlIHNhbXBsZSBub25jZQ==",
}


def test_a_page_without_the_token_is_refused(lab1: Live) -> None:
    query = urlsplit(lab1.url).query
    own = f"http://{lab1.address}"
    assert lab1.ask("/")[0] == 403
    assert lab1.ask("/?token=wrong")[0] == 403
    assert lab1.ask(f"/?{query}")[0] == 200
    assert lab1.ask("/ws?token=wrong", Origin=own, **UPGRADE)[0] == 403
    assert lab1.ask(f"/ws?{query}", Origin=own, **UPGRADE)[0] == 101


@pytest.mark.parametrize("path", ["/", "/ws", "/static/panel.js"])
def test_another_host_or_origin_is_refused(lab1: Live, path: str) -> None:
    asked = f"{path}?{urlsplit(lab1.url).query}"
    upgrade = UPGRADE if path == "/ws" else {}
    assert lab1.ask(asked, Host="evil.example", **upgrade)[0] == 403
    assert lab1.ask(asked, Host="localhost.evil.example:80", **upgrade)[0] == 403
    for origin in ("http://evil.example", "null", f"https://{lab1.address}", "http://127.0.0.1:1"):
        assert lab1.ask(asked, Origin=origin, **upgrade)[0] == 403
    if path == "/ws":
        assert lab1.ask(asked, **upgrade)[0] == 403


def test_the_page_can_only_run_our_own_scripts(lab1: Live) -> None:
    _, headers = lab1.ask(f"/?{urlsplit(lab1.url).query}")
    policy = headers["Content-Security-Policy"]
    assert "default-src 'none'" in policy
    assert "script-src 'self';" in policy
    assert "unsafe" not in policy
    assert headers["Referrer-Policy"] == "no-referrer"
    assert lab1.ask("/static/../web.py")[0] == 404
    assert lab1.ask("/static/%2e%2e%2fweb.py")[0] == 404


HOSTILE: Final = "<img src=x onerror='stolen=1'><script>stolen=2</script>"


def test_texts_of_a_submission_cannot_become_markup(page: Page, tmp_path: Path) -> None:
    package = tmp_path / "mine/lab1_pbservice"
    package.mkdir(parents=True)
    (package / "__init__.py").touch()
    (package / "roles.py").write_text(
        "from common.protocol import GetView, Ping, View\n"
        f"HOSTILE = {HOSTILE!r}\n"
        "async def viewserver(host):\n"
        "    print(HOSTILE, flush=True)\n"
        "    def ping(request):\n"
        "        raise RuntimeError(HOSTILE)\n"
        "    await host.serve({GetView: lambda _: View(1, HOSTILE, 'b'), Ping: ping})\n"
        "ROLES = {'viewserver': viewserver}\n"
    )
    with live("viewservice", tmp_path, "--submission", str(tmp_path / "mine")) as session:
        show(page, session)
        expect(page.locator("#headline")).to_contain_text(HOSTILE)
        expect(page.locator("#table")).to_contain_text("<img")
        page.keyboard.press("/")
        page.keyboard.type(f'ping "{HOSTILE}"\n')
        expect(page.locator(".transcript")).to_contain_text(f"RuntimeError: {HOSTILE}")
        page.locator(".node").first.click()
        page.get_by_role("button", name="Log", exact=True).click()
        expect(page.locator(".logs pre")).to_contain_text(HOSTILE)
        page.get_by_role("tab", name="Space-time diagram").click()
        assert page.evaluate("'stolen' in globalThis") is False
        assert page.locator("img, script:not([src])").count() == 0


# --- through a tunnel ------------------------------------------------------------------------------------------------


def test_the_panel_works_through_a_tunnel_that_was_set_up_in_advance(page, tmp_path):
    with reserved_port() as far, tunnel(far) as near, live("lab1", tmp_path, "--port", str(far)) as session:
        assert session.address == f"127.0.0.1:{far}"
        session.url = session.url.replace(f":{far}/", f":{near}/")
        show(page, session)
        page.locator('.node[aria-label^="pb-1:"]').click()
        page.get_by_role("button", name="Kill", exact=True).click()
        expect(page.locator("#headline")).to_contain_text(re.compile("primary pb-[23]"))


@pytest.mark.parametrize("host", ["localhost:8080", "127.0.0.1:9", "[::1]:8080", "localhost"])
def test_a_tunnel_still_needs_the_token_and_its_own_origin(lab1, host):
    query = urlsplit(lab1.url).query
    assert lab1.ask(f"/ws?{query}", Host=host, Origin=f"http://{host}", **UPGRADE)[0] == 101
    assert lab1.ask("/ws?token=wrong", Host=host, Origin=f"http://{host}", **UPGRADE)[0] == 403
    assert lab1.ask(f"/ws?{query}", Host=host, Origin="http://localhost:3000", **UPGRADE)[0] == 403


def test_a_port_that_is_in_use_is_refused_before_the_cluster_starts(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as other:
        port = other.getsockname()[1]
        assert f"port {port}" in refused("up", "lab1", "--port", port, "--out", tmp_path / "run")
    assert not (tmp_path / "run").exists()


def test_a_user_of_ssh_gets_the_command_for_a_tunnel(tmp_path, monkeypatch):
    monkeypatch.setenv("SSH_CONNECTION", "127.0.0.1 50000 127.0.0.1 22")
    with reserved_port() as port:
        said = up(tmp_path, "viewservice", "quit", options=("--port", str(port))).stdout
    assert f"-L {port}:127.0.0.1:{port} " in said
