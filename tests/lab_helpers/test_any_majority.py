"""`check_any_majority`, which staff's tests use, notices a configuration that changes afterwards."""

import pytest
from shardmaster_helpers import Masters

from common.protocol import Config
from lab3_shardkv.shardmaster.core import Configurations
from labs.cluster import Cluster
from tests.simulating import run


def test_an_old_configuration_must_stay_as_it_was(monkeypatch: pytest.MonkeyPatch) -> None:
    async def test(cluster: Cluster) -> None:
        masters = await Masters.start(cluster, 3)
        await masters.check_any_majority()
        await masters.check_all()

    def newest_groups(self: Configurations, num: int) -> Config | None:
        return Config(num, self.configs[-1].shards, self.configs[-1].groups) if 0 <= num < len(self.configs) else None

    assert run(test, "lab3_shardkv", 1).status == "passed"
    monkeypatch.setattr(Configurations, "find", newest_groups)
    assert "a configuration never changes" in run(test, "lab3_shardkv", 1).message
