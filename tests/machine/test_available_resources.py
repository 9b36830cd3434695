"""Check that the number of parallel tests respects the limits of the container."""

import math
from collections.abc import Mapping
from pathlib import Path

import pytest

from labs.machine import available_resources
from labs.machine.control_groups import Quota, groups_of, quota_of


@pytest.mark.parametrize(
    ("membership", "files", "expected"),
    [
        ("0::/\n", {"cpu.max": "50000 100000", "memory.max": "805306368"}, Quota(0.5, 768 * 2**20)),
        ("0::/\n", {"cpu.max": "max 100000", "memory.max": "max"}, Quota()),
        ("0::/\n", {}, Quota()),
        ("0::/a/b\n", {"a/cpu.max": "150000 100000", "a/b/cpu.max": "max 100000"}, Quota(1.5)),
        (
            "4:memory:/docker/x\n2:cpu,cpuacct:/docker/x\n0::/\n",
            {
                "cpu,cpuacct/cpu.cfs_quota_us": "50000",
                "cpu,cpuacct/cpu.cfs_period_us": "100000",
                "memory/memory.limit_in_bytes": "805306368",
            },
            Quota(0.5, 768 * 2**20),
        ),
        ("1:cpu:/\n", {"cpu/cpu.cfs_quota_us": "-1", "cpu/cpu.cfs_period_us": "100000"}, Quota()),
    ],
    ids=["version 2", "version 2, no limit", "nothing set", "a group around it", "version 1 in Docker", "version 1"],
)
def test_quotas_are_read_from_all_versions_of_control_groups(
    membership: str, files: Mapping[str, str], expected: Quota, tmp_path: Path
) -> None:
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{text}\n")
    assert quota_of(groups_of(membership, tmp_path)) == expected


@pytest.mark.parametrize(
    ("cores", "gibibytes", "expected"),
    [(2, math.inf, 8), (0.5, math.inf, 2), (0.1, math.inf, 1), (8, 0.75, 2), (8, 0.1, 1)],
)
def test_tests_at_once_fit_processors_and_memory(
    cores: float, gibibytes: float, expected: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(available_resources, "cores", lambda: cores)
    monkeypatch.setattr(available_resources, "memory", lambda: gibibytes * 2**30)
    assert available_resources.max_parallel_tests(4) == expected
