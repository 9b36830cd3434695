"""The modules and names of earlier releases that have moved. `labs/legacy_imports.py` makes them importable."""

_ACTORS = "labs.cluster.background_tasks lab1_live_helpers lab3_live_helpers"
_SERVICES = "viewservice pbservice paxos paxosrsm kvpaxos shardmaster shardkv durability sharddurability"
MOVED_MODULES = {
    "labs.asking": "labs.cluster.operations",
    "labs.cluster.actors": "labs.cluster.background_tasks",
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
    "labs.starter.update": "labs.update.release labs.update.install labs.update.update_command",
    "labs.storm": "labs.cluster.storm",
    "labs.texts": "labs.support.text",
    "labs.traces.table_text": "labs.story.table_text",
}
"""For each module that is gone, the modules that have its content now, separated by spaces. "" is an empty package."""
RENAMED_NAMES = {
    "labs.cluster.background_tasks": {
        "HELD_WITHIN": "HELD_REQUEST_TIMEOUT",
        "LAST_ANSWER_WITHIN": "LAST_ANSWER_TIMEOUT",
        "STREAM_EVERY": "STREAM_INTERVAL",
    },
    "labs.cluster.attack": {
        "PACES": "FAULT_INTERVALS",
        "LONGEST_DELAY": "MAX_DELAY",
        "MOST_FREE_BYTES": "MAX_FREE_BYTES",
    },
    "labs.cluster.disks": {
        "ODDS_KEPT": "SURVIVAL_PROBABILITIES",
        "ODDS_TORN": "TORN_WRITE_PROBABILITY",
        "SOUND": "NO_DISK_FAULTS",
    },
    "labs.cluster.faults": {"Fate": "MessageFate", "LOSE": "REQUEST_LOST", "WATCHING": "OBSERVE_ONLY"},
    "labs.cluster.grading": {
        "NO_START": "NO_START_PREFIX",
        "FREED_WITHIN": "MEMORY_RELEASE_TIMEOUT",
        "MEASURE_EVERY": "MEMORY_POLL_INTERVAL",
        "no_start": "no_start_message",
        "play": "run_graded_test",
        "grade_of": "grading_info_of",
    },
    "labs.cluster.operations": {
        "SHARE_OF_GETS": "GET_FRACTION",
        "SHARE_OF_PUTS": "PUT_FRACTION",
        "LONGEST_PAUSE": "MAX_THINK_TIME",
        "STALLED": "STALL_TIMEOUT",
        "STARVED": "STARVATION_TIMEOUT",
    },
    "labs.cluster.storm": {
        "DEATH_WITHIN": "DEATH_DETECTION_TIMEOUT",
        "LULL": "FAULT_GAP_RANGE",
        "PAUSE": "PAUSE_RANGE",
        "DEAD": "DOWNTIME_RANGE",
        "MOST_LOSS": "MAX_LOSS_PROBABILITY",
        "MOST_DUPLICATION": "MAX_DUPLICATE_PROBABILITY",
        "MOST_REORDERING": "MAX_REORDER_PROBABILITY",
        "LONGEST_DELAY": "MAX_DELAY",
    },
    "labs.course.mistakes": {"Caught": "DetectionFrequency"},
    "labs.live.cluster_state": {
        "RECENT": "MAX_RECENT_OPERATIONS",
        "ServerView": "ClusterObservations",
        "odds_text": "describe_faults",
        "picture": "build_picture",
    },
    "labs.live.command_table": {"SESSION": "SESSION_TOPIC", "known": "require_known_name", "carry_out": "execute"},
    "labs.live.layouts": {"FIRST_CLERKS": "INITIAL_CLERKS", "shape": "load_layout"},
    "labs.story.table_text": {
        "MOST_NUMBERS": "MAX_NUMBERED_COLUMNS",
        "MOST_ROWS": "MAX_ROWS",
        "LONGEST_NAMES": "MAX_JOINED_NAMES_LENGTH",
        "WIDEST_NAMES": "MAX_NAME_COLUMN_WIDTH",
        "at_the_failure": "table_at_failure",
    },
    "labs.support.text": {
        "SHOWN": "MAX_VALUE_LENGTH",
        "LONGEST": "MAX_TEXT_LENGTH",
        "MAX_PARAMS": "MAX_PARAMS_BYTES",
        "BEFORE": "CONTEXT_BEFORE",
        "shortened": "truncate_middle",
        "visible": "printable_line",
        "readable": "printable_filename",
        "counted": "pluralize",
    },
    "labs.traces.events": {"Unreadable": "UnreadableTrace"},
    "labs.grading": {"Grade": "GradingInfo"},
    "labs.live.acting": {"Player": "PlayedServer"},
    "labs.mistakes": {"Kind": "MistakeKind"},
    "labs.storm": {"Blow": "Fault"},
}
"""For each module that a release has made public, the names in it that have changed: the new name by the old one."""
FORMER_TITLES = {
    "Identical requests are all executed, and late copies of a request are not": "Identical Appends are all executed",
    "When the primary restarts, it and its backup change places in one view": (
        "When the primary restarts, it and its backup change roles in one view"
    ),
    "One or two lost Pings, or a late reply to one, do no harm": "One or two lost Pings do not count as a death",
    "A Put waits for a silent backup until it replies or leaves the view": "A silent backup confirms nothing",
    "The backup has what clerks have read, even if messages between the servers are lost or late": (
        "Primary and backup stay equal when a reply of the backup is lost"
    ),
    "If the only server with the data restarts, no clerk gets an answer": (
        "A lone primary that restarts does not serve without its data"
    ),
    "Any majority can decide, and the other peers can learn its decisions": "Any majority can decide, whoever is in it",
    "A late promise counts neither for a later ballot nor as a vote": (
        "A late promise for an earlier ballot does not count for a later one"
    ),
    "One group serves all shards, also if a clerk restarts or servers hang": "One group serves all shards",
    "A change that two masters propose is executed once": "A Move that two masters propose is executed once",
    "Operations wait until a group joins, and take effect on all its servers": "Operations wait until a group joins",
    "A clerk that gets no answer from its group asks the masters, but does not wait for them": (
        "A clerk that cannot reach the masters survives a short outage of its group"
    ),
    "A server that was cut off while its shard moved neither reads nor writes its old copy": (
        "A server that was cut off while its shard moved returns no old values"
    ),
    "The service stays linearizable through random faults with restarts": (
        "The service stays linearizable in a storm with restarts"
    ),
    "Five peers stay safe through random partitions, pauses and restarts": (
        "Five peers stay safe in a storm of partitions, pauses and restarts"
    ),
    "Three peers stay safe through random faults that begin with lost, doubled and late messages": (
        "Three peers stay safe in a storm that begins with lost, doubled and late messages"
    ),
}
"""The released title of a graded test, by its present title. Commands and settings may name the test by either.

The title of a sweep must not change, because it decides which episodes give the points.
"""


def add_old_names(namespace: dict[str, object]) -> None:
    """Add aliases for the old names to a module's `globals()`. Mypy does not see them, so our code cannot use them."""
    for old, new in RENAMED_NAMES[str(namespace["__name__"])].items():
        namespace[old] = namespace[new]
