"""The suites of earlier releases, whose grading folders must still open."""

RELEASED_SIZES = {
    "viewservice": {21: 30, 24: 30},
    "pbservice": {43: 70, 56: 70},
    "paxos": {42: 45, 49: 49},
    "paxosrsm": {17: 17, 18: 18},
    "kvpaxos": {31: 38, 33: 33},
    "shardmaster": {37: 40, 39: 41},
    "shardkv": {36: 60, 44: 59},
    "durability": {26: 50},
    "sharddurability": {12: 24},
    "counter": {7: 100},
}
"""For each suite, `{number of tests: points}` in the two releases whose grading folders have no `Selection`."""
