"""The modules of earlier releases that have moved. `labs/old_names.py` makes them importable."""

_ACTORS = "labs.cluster.actors lab1_live_helpers lab3_live_helpers"
_SERVICES = "viewservice pbservice paxos paxosrsm kvpaxos shardmaster shardkv durability sharddurability"
MODULES = {
    "labs.asking": "labs.cluster.operations",
    "labs.faults": "labs.cluster.faults",
    "labs.grading": "labs.cluster.grading",
    "labs.live.acting": _ACTORS,
    "labs.live.actors": _ACTORS,
    "labs.live_labs": "",
    **{f"labs.live_labs.lab{number}": f"lab{number}_layout" for number in "123"},
    "labs.live_labs.experiments": "lab1_experiments lab2_experiments lab3_experiments",
    "labs.services": "",
    "labs.services.actors": _ACTORS,
    "labs.services.majorities": "majority_scenarios",
    **{f"labs.services.{name}": f"{name}_helpers" for name in _SERVICES.split()},
    "labs.storm": "labs.cluster.storm",
    "labs.texts": "labs.support.text",
    "labs.traces.table_text": "labs.story.table_text",
}
"""For each module that is gone, the modules that have its content now, separated by spaces. "" is an empty package."""
RENAMED = {
    "labs.grading": {"Grade": "GradingInfo"},
    "labs.live.acting": {"Player": "PlayedServer"},
    "labs.mistakes": {"Kind": "MistakeKind"},
    "labs.storm": {"Blow": "Fault"},
}
"""For each old module, the names in it that have changed: the new name by the old one."""
