"""The kinds of mistakes, and how often the tests of MIT 6.824 (2015) notice them.

PX: Paxos; KV: the replicated state machine and the service on it.

A language model wrote and labelled this list. It found a minority of the kinds in public solutions. For some kinds, it
put the mistake into a solution and ran the tests of 2015 several times. The other labels are its estimates.
"""

from labs.testing import MistakeKind

ATOMIC = "a handler without `await` is never interrupted here, so it needs no lock."
KILLED = "here, each server is a process, and SIGKILL ends everything in it."

PAXOS = {
    "PX1": MistakeKind("half of the peers, or fewer, are a majority of promises", "always"),
    "PX2": MistakeKind("half of the peers, or fewer, are a majority of votes", "always"),
    "PX3": MistakeKind("a majority of those who answered", "always"),
    "PX4": MistakeKind("an acceptor does not look at its promise", "always"),
    "PX5": MistakeKind("accepting does not raise the promise", "never"),
    "PX6": MistakeKind("a promise is not remembered", "always"),
    "PX7": MistakeKind("a proposer never adopts what was accepted", "always"),
    "PX8": MistakeKind("a proposer adopts any accepted value, and not that of the highest number", "sometimes"),
    "PX9": MistakeKind(
        "a Prepare with the promised number is granted again",
        "never",
        "the reference does this, too. Each number belongs to one peer, which asks again and gets the same answer.",
    ),
    "PX10": MistakeKind(
        "proposal numbers are not unique",
        "never",
        "alone, it only does harm if equal numbers are refused. The reference grants them, so this is PX11.",
    ),
    "PX11": MistakeKind("PX9 and PX10 together", "always"),
    "PX12": MistakeKind("a promise wipes what was accepted", "always"),
    "PX13": MistakeKind("a promise does not tell what was accepted", "always"),
    "PX14": MistakeKind("an acceptor takes what it accepts for decided", "always"),
    "PX15": MistakeKind("a refusal counts as a vote", "always"),
    "PX16": MistakeKind("a decision is announced before a majority has accepted", "always"),
    "PX17": MistakeKind("the proposer's own value is announced, and not the adopted one", "always"),
    "PX18": MistakeKind("Accept is sent under the highest number seen, and not under one's own", "sometimes"),
    "PX19": MistakeKind("an old reply is counted again", "sometimes"),
    "PX20": MistakeKind("Start puts the proposer's value where accepted ones are", "sometimes"),
    "PX21": MistakeKind("an empty value is taken for none", "sometimes"),
    "PX22": MistakeKind("handlers without a lock", "never", ATOMIC),
    "PX23": MistakeKind("a decision is not told", "always"),
    "PX24": MistakeKind("a decision is told once, and lost for some", "sometimes"),
    "PX25": MistakeKind("a decision is told three times", "always"),
    "PX26": MistakeKind("a decision is told to one peer after the other, each waited for", "sometimes"),
    "PX27": MistakeKind("a proposer gives up after one refusal", "always"),
    "PX28": MistakeKind("Start waits for the decision", "always"),
    "PX29": MistakeKind("one instance at a time", "always"),
    "PX30": MistakeKind("a peer calls itself over the network", "always"),
    "PX31": MistakeKind("a proposer that reaches nobody tries without a pause", "never"),
    "PX32": MistakeKind("a killed peer goes on proposing", "never", KILLED),
    "PX33": MistakeKind("Start runs the protocol again where a decision is known", "never"),
    "PX34": MistakeKind("a new proposer at every look at Status", "always"),
    "PX35": MistakeKind("Done goes back", "never"),
    "PX36": MistakeKind("Min from one's own Done alone", "always"),
    "PX37": MistakeKind("Min is the maximum over the peers", "always"),
    "PX38": MistakeKind("Min without the 1", "always"),
    "PX39": MistakeKind("Done is told in one direction only", "sometimes"),
    "PX40": MistakeKind("nothing is freed", "always"),
    "PX41": MistakeKind("only decided instances are freed, or one less", "sometimes"),
    "PX42": MistakeKind("the learner's table is freed, and the acceptor's is not", "sometimes"),
    "PX43": MistakeKind("freed by one's own Done, without waiting for the others", "never"),
    "PX44": MistakeKind("a late message brings a forgotten instance back", "never"),
    "PX45": MistakeKind("Start below Min opens the instance again", "never"),
    "PX46": MistakeKind("Status of a forgotten instance is pending", "always"),
    "PX47": MistakeKind("Max from what is not forgotten", "always"),
    "PX48": MistakeKind("Max counts one's own proposals only", "sometimes"),
    "PX49": MistakeKind("Max is 0 where nothing is known", "never"),
    "PX50": MistakeKind(
        "fields of messages that are not sent",
        "always",
        "messages have types here. One that lacks a field is refused on arrival, so nothing works at all.",
    ),
    "PX51": MistakeKind("Status asks others", "always"),
    "PX52": MistakeKind("the proposer of a forgotten instance goes on for ever", "never"),
}

KVPAXOS = {
    "KV1": MistakeKind("Get from what the server has, without a place in the log", "always"),
    "KV2": MistakeKind("Get gets a place in the log, and the value of before", "always"),
    "KV3": MistakeKind(
        "the value is read after its place in the log",
        "never",
        "it is still read during the call, so the history is linearizable.",
    ),
    "KV4": MistakeKind("duplicates are looked for when a request comes, not when it is applied", "always"),
    "KV5": MistakeKind("duplicates are forgotten after a while", "always"),
    "KV6": MistakeKind("one entry a key in the duplicate table", "always"),
    "KV7": MistakeKind(
        "one clerk in several threads: its slower operation is taken for a duplicate",
        "never",
        "a clerk does one operation at a time, as in the course.",
    ),
    "KV8": MistakeKind("answered before it is decided", "always"),
    "KV9": MistakeKind("two operations are compared by what they say", "always"),
    "KV10": MistakeKind("operations are applied where they were proposed only", "always"),
    "KV11": MistakeKind("an undecided instance is skipped", "always"),
    "KV12": MistakeKind("holes are not filled", "always"),
    "KV13": MistakeKind("a replica that is behind does not catch up by itself", "never"),
    "KV14": MistakeKind("Done is never called", "always"),
    "KV15": MistakeKind("Done is called fifty instances late", "never"),
    "KV16": MistakeKind("Done is called for what is not applied yet", "always"),
    "KV17": MistakeKind(
        "a forgotten instance is not expected",
        "sometimes",
        "instances are only forgotten if no replica needs them, except replicas that have lost their memory.",
    ),
    "KV18": MistakeKind("replies that are kept hold whole values", "always"),
    "KV19": MistakeKind("the server keeps its own copy of the log", "always"),
    "KV20": MistakeKind("all requests ever seen are remembered", "never"),
    "KV21": MistakeKind("pauses grow to ten seconds", "never"),
    "KV22": MistakeKind("a wait that ignores kill()", "never", KILLED),
    "KV23": MistakeKind(
        "a lock is held while waiting for agreement",
        "never",
        "every operation goes through the log, so all of them wait for the same majority anyway.",
    ),
    "KV24": MistakeKind("two callers choose the same instance, and one operation is lost", "never"),
    "KV25": MistakeKind("operations that are met while one looks for one's own place are not applied", "sometimes"),
    "KV26": MistakeKind(
        "messages of a type that the encoder does not know are lost",
        "always",
        "messages have types here. One of an unknown type is refused on arrival, so nothing works at all.",
    ),
    "KV27": MistakeKind("a clerk stays with one dead server", "always"),
}

KINDS = PAXOS | KVPAXOS
