"""Search folders that other processes change at the same time."""

import os

from labs.processes import untrusted_files


def test_a_search_survives_a_deleted_folder_and_an_impossible_link(tmp_path, monkeypatch):
    for name in "net", "logs":
        (tmp_path / name).mkdir()
    (tmp_path / "logs/a.log").touch()
    (tmp_path / "link").symlink_to("x" * 300)
    scandir = os.scandir

    def too_late(folder):
        if str(folder).endswith("net"):
            os.rmdir(folder)
        return scandir(folder)

    monkeypatch.setattr(os, "scandir", too_late)
    assert untrusted_files.find(tmp_path, "logs/*.log") == [tmp_path / "logs/a.log"]
