"""Mistakes in the core of a replica group. Each breaks one rule of the protocol for moving shards."""

from functools import partial

from labs.course.mistakes import Edit

core = partial(Edit, "shardkv/core.py")
REFUSES = 'if holding.state != "serving":'
IGNORES_PART = "if not self.awaits(part.num, part.shard):"
ANSWERS = "return Awaited() if self.awaits(num, shard) else Settled()"
IS_LATER = "and other.since > self.config.num"
FORGETS = "if holding.begun and holding.since == entry.num:"
KEEPS_ITS_WORD = (
    "and not any(holding.begun and self._is_ours(config, shard) for shard, holding in enumerate(self.holdings))"
)
CHECKS_BEGIN = (
    'assert (holding.begun, holding.since) == (True, handover.num), f"{handover} is not begun, but {holding.state}"'
)

MISTAKES = {
    "serves what is leaving": [core(REFUSES, 'if holding.state not in ("serving", "leaving"):')],
    "serves what is arriving": [core(REFUSES, 'if holding.state not in ("serving", "arriving"):')],
    "remembers a write that it refused": [
        core("return WrongGroup()", 'if op.kind != "get":\n    holding.newest[op.client] = op.seq\nreturn WrongGroup()')
    ],
    "follows while shards arrive": [core("and not self.arriving()", "")],
    "takes back what is begun": [core(KEEPS_ITS_WORD, "")],
    "follows old configurations": [core("config.num == self.config.num + 1", "config.num <= self.config.num + 1")],
    "starts with an empty shard": [
        core('self._set(shard, "arriving" if self.config.num > 1 else "serving")', 'self._set(shard, "serving")')
    ],
    "serves after the first part": [
        core("if len(holding.values) == part.keys and len(holding.newest) == part.clients:", "if True:")
    ],
    "takes parts of any move": [
        core('return holding.state == "arriving" and holding.since == num', 'return holding.state == "arriving"')
    ],
    "takes parts that are late": [
        core(IGNORES_PART, 'if (it := self.holdings[part.shard]).since != part.num or it.state in ("leaving", "gone"):')
    ],
    "leaves the duplicate table behind": [
        core(CHECKS_BEGIN, "holding = msgspec.structs.replace(holding, newest={})"),
    ],
    "confirms after the first values": [
        core(ANSWERS, ANSWERS.replace(" else", " and not self.holdings[shard].values else"))
    ],
    "gives without Begin in its log": [
        core(
            "Handover(holding.since, shard, holding.to, holding.begun)",
            "Handover(holding.since, shard, holding.to, True)",
        ),
        core(CHECKS_BEGIN, ""),
        core(FORGETS, 'if holding.state == "leaving" and holding.since == entry.num:'),
    ],
    "believes a group that also waits": [core('other.state != "arriving"', "True")],
    "gives up what is coming": [core(IS_LATER, "and other.since == self.config.num")],
    "never learns that it waits in vain": [core(IS_LATER, "and False")],
    "waits after Withdrawn": [core("if self.awaits(entry.num, entry.shard):", "if False:")],
    "deletes nothing": [core(FORGETS, "if False:")],
    "knows itself by its number alone": [
        core("return gid == self.gid and {*config.groups[gid]} == {*self.servers}", "return gid == self.gid")
    ],
}
