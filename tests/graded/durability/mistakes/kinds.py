"""The kinds of mistakes, and how often the tests of MIT 6.824 (2015) notice them.

DK: servers with disks.

A language model wrote this list. The labels are its estimates.
"""

from labs.testing import MistakeKind

COSTS = "it costs time or bytes, but all answers are correct, so no test can demand more."

KINDS = {
    "DK1": MistakeKind("nothing is ever synced", "never"),
    "DK2": MistakeKind("promises and votes are not on the disk", "always"),
    "DK3": MistakeKind("an acceptor answers before its promise or vote is on the disk", "sometimes"),
    "DK4": MistakeKind("a server that lost its disk votes at once", "always"),
    "DK5": MistakeKind("it votes again as soon as it hears of any decision", "sometimes"),
    "DK6": MistakeKind("it takes its data from the first that answers", "sometimes"),
    "DK7": MistakeKind(
        "it asks a majority, and takes the last answer instead of the most advanced one",
        "sometimes",
        "here the others send decisions, which cannot be replaced. Where they send the whole state, it is noticed by"
        " test_newest_of_the_others.",
    ),
    "DK8": MistakeKind(
        "it takes over the promises and votes of a single other server",
        "never",
        "a server gets these together with the data, so this is DK6.",
    ),
    "DK9": MistakeKind("a file is overwritten in place", "sometimes"),
    "DK10": MistakeKind("data that belongs together is in several files, written one after the other", "sometimes"),
    "DK11": MistakeKind("some data is only saved from time to time", "always"),
    "DK12": MistakeKind("the log only has the last record", "always"),
    "DK13": MistakeKind("the whole state is written for each operation", "never", COSTS),
    "DK14": MistakeKind("a server that died while it recovered takes a part of the data for all of it", "never"),
    "DK15": MistakeKind("the code that handles an unfinished write does not work", "never"),
    "DK16": MistakeKind("the configuration is not on the disk", "never"),
    "DK17": MistakeKind("errors of the disk are ignored", "never"),
}
