"""`lab manual`: the site has no broken link, and its search works without a network."""

import pytest

from labs.dev_commands import build_site
from tests.browser import browser, page
from tests.commands import lab

pytestmark = pytest.mark.slow


__all__ = ["browser", "page"]


@pytest.mark.long
def test_the_site_is_built_and_can_be_searched_offline(tmp_path, page):
    lab("manual", "--out", tmp_path, "--no-open", status=0)
    page.goto((tmp_path / "index.html").as_uri())
    assert page.locator("article img").first.evaluate("picture => picture.naturalWidth") > 0
    page.locator(".sidebar-tree").get_by_role("link", name="Late work").click()
    assert page.locator("article h1").inner_text().startswith("Late work")
    page.locator(".sidebar-tree").get_by_role("link", name="Lab 2 with disks").click()
    first_step = page.locator("details li").first
    assert first_step.is_hidden()
    page.locator("article summary").first.click()
    assert first_step.is_visible()
    page.locator(".sidebar-search").fill("Brightspace")
    page.keyboard.press("Enter")
    page.locator("#search-results").get_by_role("link", name="Grading reference", exact=True).click()
    assert page.url.partition("?")[0].endswith("docs/reference/grading.html")


@pytest.mark.parametrize(
    ("text", "is_built"),
    [
        pytest.param("[here](README.md#the-manual)", True, id="a good link"),
        pytest.param("[here](gone.md)", False, id="a missing page"),
        pytest.param("[here](README.md#gone)", False, id="a missing heading"),
        pytest.param("![here](gone.png)", False, id="a missing picture"),
    ],
)
def test_a_broken_link_fails_the_build(tmp_path, text, is_built):
    write_project(tmp_path, text)
    assert build_site(tmp_path, tmp_path / "build") == is_built


def write_project(folder, guide):
    (folder / "docs").mkdir()
    (folder / "README.md").write_text("# A project\n")
    (folder / "docs/README.md").write_text("# The manual\n\n## Guides\n\n- [A guide](guide.md)\n- [A lab](../lab.md)\n")
    (folder / "docs/guide.md").write_text(f"# A guide\n\n{guide}\n")
    (folder / "lab.md").write_text("# A lab\n\n<details>\n<summary>Hint 1</summary>\n\nsecret\n\n</details>\n")


def test_the_site_has_only_listed_pages_and_the_hints_of_the_course(tmp_path, monkeypatch):
    write_project(tmp_path, "[Our answers](answers.md), and [our code](solution.py)")
    for name in ("answers.md", "solution.py"):
        (tmp_path / "docs" / name).write_text("# secret\n")
    (tmp_path / "course.toml").write_text("hints = false\n")
    monkeypatch.setenv("LAB_COURSE", str(tmp_path / "course.toml"))
    assert build_site(tmp_path, tmp_path / "build")
    assert "Our answers, and our code" in (tmp_path / "build/docs/guide.html").read_text()
    assert not [file for file in tmp_path.glob("build/**/*.*") if file.is_file() and b"secret" in file.read_bytes()]
