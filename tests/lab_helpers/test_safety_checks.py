"""The checks of agreement and of configurations are safety checks, so no busy or sleeping machine excuses them."""

from unittest.mock import Mock

import pytest
from paxos_helpers import Peers
from paxosrsm_helpers import Replicas
from shardmaster_helpers import check_shared_out, expect_config

from common.protocol import Config
from labs.cluster.failure_subjects import violates_safety

UNEVEN = Config(1, [7, 7, 7, 8], {7: ["a"], 8: ["b"]})


@pytest.mark.parametrize(
    ("check", "words"),
    [
        (lambda: Peers(Mock(), ["px-0"])._check_decision("px-0", 0, "x"), "nobody had proposed"),
        (lambda: Replicas(Mock(), 3)._compare("rsm-0", ["x"]), "never submitted"),
        (lambda: check_shared_out(UNEVEN, [7, 8]), "may differ by one"),
        (lambda: expect_config("Query(2)", UNEVEN, Config(2, UNEVEN.shards, UNEVEN.groups)), "expected 2"),
    ],
)
def test_a_wrong_answer_violates_safety(check, words):
    with pytest.raises(AssertionError, match=words) as raised:
        check()
    assert violates_safety(raised.value)
