"""The suites of earlier releases, whose grading folders must still open."""

# Each entry is `suite: {number of tests: their points}`, with one pair for each size that the suite has had.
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
"""The sizes of the suites in the two releases that did not record which tests staff had selected."""
