"""The kinds of mistakes, and how often the tests of MIT 6.824 (2015) notice them.

SM: the shard master; SK: the sharded service.

A language model wrote and labelled this list. It found a minority of the kinds in public solutions. For some kinds, it
put the mistake into a solution and ran the tests of 2015 several times. The other labels are its estimates.
"""

from labs.testing import MistakeKind

DISKS = "the servers of lab 3 have no disks. In lab 2 with disks, the same mistake is a DK."

SHARD_MASTER = {
    "SM1": MistakeKind("a configuration depends on the order of a map, and replicas differ", "sometimes"),
    "SM2": MistakeKind("shards are dealt out anew each time", "never"),
    "SM3": MistakeKind("Leave gives all shards to one group", "always"),
    "SM4": MistakeKind("Leave leaves shards with no group", "always"),
    "SM5": MistakeKind("groups differ by two shards", "always"),
    "SM6": MistakeKind("configurations share the map of groups", "always"),
    "SM7": MistakeKind("Move balances again", "always"),
    "SM8": MistakeKind("Query is answered by the server alone", "always"),
    "SM9": MistakeKind("Done is never called", "always"),
    "SM10": MistakeKind("Join of a present group makes a configuration", "never"),
    "SM11": MistakeKind("Query beyond the newest number gives the first configuration", "never"),
    "SM12": MistakeKind("Leave of an unknown group makes a configuration, or crashes", "never"),
    "SM13": MistakeKind("Leave of the last group divides by zero", "never"),
    "SM14": MistakeKind("groups without shards are forgotten where there are more groups than shards", "always"),
    "SM15": MistakeKind("a group that comes back is mistreated", "sometimes"),
    "SM16": MistakeKind("a retry of Join or Leave is executed again", "never"),
    "SM17": MistakeKind("a configuration is changed after it was made", "always"),
    "SM18": MistakeKind("Move to a group that does not exist", "never"),
    "SM19": MistakeKind("Join returns before the groups serve", "", "the course does not require it."),
}

SHARDKV = {
    "SK1": MistakeKind("the configuration changes outside of the log", "sometimes"),
    "SK2": MistakeKind("who serves a shard is asked when a request comes, not when it is applied", "sometimes"),
    "SK3": MistakeKind("nobody asks who serves a shard", "always"),
    "SK4": MistakeKind("the donor goes on serving", "sometimes"),
    "SK5": MistakeKind("two groups that exchange shards wait for each other", "never"),
    "SK6": MistakeKind(
        "a lock is held while the other group is asked",
        "sometimes",
        "nothing is locked during such a call here, and groups hand over shards even to groups that are behind.",
    ),
    "SK7": MistakeKind("the receiver confirms before the shard is in its log", "never"),
    "SK8": MistakeKind("a shard is sent once", "always"),
    "SK9": MistakeKind("only the first replica of the donor is asked", "always"),
    "SK10": MistakeKind("all replicas of the donor have to answer", "always"),
    "SK11": MistakeKind("a replica that is behind hands over a shard", "never"),
    "SK12": MistakeKind("the donor has not reached the configuration", "always"),
    "SK13": MistakeKind("a shard that could not be fetched is empty", "always"),
    "SK14": MistakeKind("the whole database is sent", "always"),
    "SK15": MistakeKind("the duplicate table stays behind", "sometimes"),
    "SK16": MistakeKind("the duplicate table replaces the receiver's own", "sometimes"),
    "SK17": MistakeKind(
        "one entry a client for all shards",
        "sometimes",
        "it is correct for clerks that do one operation at a time, as all clerks here do.",
    ),
    "SK18": MistakeKind("a refusal is recorded as executed", "always"),
    "SK19": MistakeKind("a new request number after a refusal", "sometimes"),
    "SK20": MistakeKind("no duplicate table", "always"),
    "SK21": MistakeKind("configurations are skipped", "sometimes"),
    "SK22": MistakeKind("a configuration is applied twice", "sometimes"),
    "SK23": MistakeKind("Get is answered by the server alone", "always"),
    "SK24": MistakeKind("an empty value after the shard was handed over", "sometimes"),
    "SK25": MistakeKind("both groups go on serving", "always"),
    "SK26": MistakeKind(
        "clerk and server have to know the same configuration",
        "never",
        "it is slow, but all answers are correct, because both learn the same configuration in the end.",
    ),
    "SK27": MistakeKind(
        "Done is never called",
        "sometimes",
        "the replicated state machine of lab 2 calls Done, so this mistake is KV14.",
    ),
    "SK28": MistakeKind("the next configuration comes while shards are missing", "always"),
    "SK29": MistakeKind(
        "nothing goes on where the machine is slow",
        "sometimes",
        "it depends on the machine, and not on the code of a solution.",
    ),
    "SK30": MistakeKind("a file is written in place", "sometimes", DISKS),
    "SK31": MistakeKind("promises and votes are not on the disk", "always", DISKS),
    "SK32": MistakeKind("a server that lost its disk votes again", "sometimes", DISKS),
    "SK33": MistakeKind("the duplicate table is not on the disk", "always", DISKS),
    "SK34": MistakeKind("the log on the disk grows for ever", "always", DISKS),
    "SK35": MistakeKind("a whole value is written for each entry", "always", DISKS),
}

KINDS = SHARD_MASTER | SHARDKV
