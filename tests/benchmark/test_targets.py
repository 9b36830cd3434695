"""The manual names the same targets as the benchmarks."""

import re

from labs.benchmark import sim, start, suites
from tests.commands import ROOT


def test_the_manual_has_the_targets_of_the_harness():
    page = (ROOT / "docs/maintainers/performance.md").read_text()
    documented = [float(number.replace(",", "")) for number in re.findall(r"\| at (?:most|least) ([\d,.]+)", page)]
    assert documented == [
        suites.PROCESS_SECONDS,
        suites.SIM_SECONDS,
        suites.UNFINISHED_SECONDS,
        suites.START_RATIO,
        *start.TARGETS.values(),
        sim.CALLS_A_SECOND,
        sim.SEEDS_A_SECOND,
    ]
