"""The kinds of mistakes, and how often the tests of MIT 6.824 (2015) notice them.

VS: the view service; PB: primary/backup.

A language model wrote and labelled this list. It found a minority of the kinds in public solutions. For some kinds, it
put the mistake into a solution and ran the tests of 2015 several times. The other labels are its estimates.
"""

from labs.testing import MistakeKind

COSTS = "it costs time or bytes, but all answers are correct, so no test can demand more."
ATOMIC = "a handler without `await` is never interrupted here, so it needs no lock."
KILLED = "here, each server is a process, and SIGKILL ends everything in it."

VIEW_SERVICE = {
    "VS1": MistakeKind("Ping(0) of the primary is a sign of life", "always"),
    "VS2": MistakeKind("idle servers are not remembered while the view is full", "never"),
    "VS3": MistakeKind("promotion and recruiting in two views", "never"),
    "VS4": MistakeKind("the view moves on without an acknowledgement", "always"),
    "VS5": MistakeKind("an acknowledgement from anybody, or with an old number", "always"),
    "VS6": MistakeKind("an idle server is promoted in the place of a lone primary", "never"),
    "VS7": MistakeKind("a dead backup stays in the view", "always"),
    "VS8": MistakeKind("the restart of a lone primary empties the view", "never"),
    "VS9": MistakeKind("the restart of the backup is ignored", "never"),
    "VS10": MistakeKind("servers are declared dead late", "never"),
    "VS11": MistakeKind("an idle server is promoted when both are dead", "always"),
    "VS12": MistakeKind("which idle server is recruited is left to chance, be it dead", "never"),
    "VS13": MistakeKind("Get() fails before the first view", "always"),
    "VS14": MistakeKind("Pings are handled without a lock", "never", ATOMIC),
    "VS15": MistakeKind("ticks drift, since tick() takes its time", "sometimes"),
}

PRIMARY_BACKUP = {
    "PB1": MistakeKind("Get is answered by the primary alone", "always"),
    "PB2": MistakeKind("as PB1, and hidden by giving up the part when a Ping fails", "never"),
    "PB3": MistakeKind("Get is answered although the backup did not confirm", "always"),
    "PB4": MistakeKind("a write is answered although the forward failed; the backup gets everything later", "never"),
    "PB5": MistakeKind("the answer comes before the forward", "always"),
    "PB6": MistakeKind("a forward is tried once, and its failure neither retried nor told", "sometimes"),
    "PB7": MistakeKind(
        "executed before it is forwarded: the retry is taken for a duplicate and never forwarded", "always"
    ),
    "PB8": MistakeKind("no lock during the forward: primary and backup execute in different orders", "always"),
    "PB9": MistakeKind("a lost reply leaves an operation on the backup alone", "sometimes"),
    "PB10": MistakeKind("a backup or an idle server executes what a clerk asks", "never"),
    "PB11": MistakeKind("the backup compares neither view nor sender of a forward", "always"),
    "PB12": MistakeKind("data is accepted from anybody, for any view", "always"),
    "PB13": MistakeKind("a new backup gets no data", "always"),
    "PB14": MistakeKind("the failure of a transfer is ignored", "sometimes"),
    "PB15": MistakeKind("a transfer without the duplicate table", "always"),
    "PB16": MistakeKind("no duplicate table", "always"),
    "PB17": MistakeKind("one entry a key in the duplicate table", "always"),
    "PB18": MistakeKind("duplicates are forgotten after a while", "never"),
    "PB19": MistakeKind("duplicates are recognised by what they say", "never"),
    "PB20": MistakeKind(
        "a repeated Get gives the value of the first try",
        "never",
        "that value was correct at some time between call and return, and linearizability requires no more.",
    ),
    "PB21": MistakeKind("the result of an Append is forwarded, and not its argument", "never"),
    "PB22": MistakeKind("a view is acknowledged before the backup has the data", "never"),
    "PB23": MistakeKind("all data is sent again at every tick", "never", COSTS),
    "PB24": MistakeKind(
        "a transfer of one key after the other races with live writes",
        "sometimes",
        "here, nothing is written until a new backup has all the data. The consequences would be those of PB25.",
    ),
    "PB25": MistakeKind("the new backup executes before its data has come, which then overwrites that", "sometimes"),
    "PB26": MistakeKind("the transfer to a dead backup goes on for ever, under a lock", "always"),
    "PB27": MistakeKind("everything waits for the Ping", "never"),
    "PB28": MistakeKind("the view server is asked for every operation", "always"),
    "PB29": MistakeKind("a clerk never asks again who is primary", "always"),
    "PB30": MistakeKind("a clerk gives up", "sometimes"),
    "PB31": MistakeKind("a retry is a new request", "always"),
    "PB32": MistakeKind("a primary that was replaced goes on", "always"),
    "PB33": MistakeKind("a restarted server takes up its old part", "never"),
    "PB34": MistakeKind(
        "all requests ever seen are remembered",
        "never",
        "it only wastes memory, which lab 1 does not forbid. In lab 2, the same mistake is KV20, and is noticed.",
    ),
    "PB35": MistakeKind("what a killed server started goes on", "never", KILLED),
    "PB36": MistakeKind("an Append is lost when the primary dies between executing and answering", "always"),
    "PB37": MistakeKind("old and new primary wait for each other", "never"),
}

KINDS = VIEW_SERVICE | PRIMARY_BACKUP
