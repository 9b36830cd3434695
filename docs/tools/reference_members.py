"""The members of each class that the reference shows. A member that is not listed here stays off the page.

Adding a member makes it public, so it has to keep working in all later releases. `__init__` stands for the parameters
of the constructor. The page has the members in the order of the source.
"""

from typing import Final

MEMBERS: Final = {
    # common
    "Host": "name lives random disk now sleep spawn serve call log",
    "Disk": "names read write append rename remove sync",
    "Retries": "__init__ call",
    "Caller": "__init__ call",
    "KeyValue": "get put append",
    # labs.testing
    "Cluster": (
        "package seed random folder language unhurried shard_of restarted disks parameters has_rule choose random_of "
        "sometimes start kill restart pause resume running check memory describe_memory collect_garbage log "
        "snapshot call peek clerk dismiss disturb_disk lose_disk flip_bit names may_call restrict link cut "
        "lose_replies_at_cuts join partition cut_off reconnect heal deafen undeafen tap tap_everything untap hold "
        "hold_replies holds_replies release trap trap_if silence slowly held deliver drop calls bytes_to calls_among "
        "busiest until_sent last_answer history started_as seen world patience now sleep timed_sleep processor_time "
        "spawn cancel gather finishes until"
    ),
    "Clerk": "get put append",
    "Link": "up tap held",
    "Held": "number method params is_reply",
    "Actor": "__init__ over abandon",
    "Faults": "request_lost reply_lost duplicate reorder delay copy_delay silent reorder_window",
    "Storm": "__init__ deaths slowness survivors rage",
    "Attack": "__init__ servers killed may_lose_disk rage",
    "Trap": "caught next held close release drop repeat",
    "Message": "src dst method is_reply is_held release drop repeat hang_up text size",
    "Stage": (
        "repeats episode_rules episode_symptoms "
        "__init__ caught stalled role callee_role group weight is_needed sweep release repeat "
        "long_meanwhiles ten_seconds_pass the_caller_is_cut_off_for_ten_seconds go_on crash ends_with_disks confine "
        "hang_up in_rounds heal is_free attempt is_answered abandon finish_all"
    ),
    "StoreStage": "write read",
    "Player": (
        "roles final_check __init__ servers clerks killed draw check names_of in_words may_kill play say pending "
        "is_awake free_clerk ask launch"
    ),
    "StorePlayer": "keys draw_large_values draw_operation do",
    "Swarm": "random pick chance rounds with_extras",
    "Episode": "step trap meanwhile named name is_outage catches in_words",
    "Step": "caller callee method is_reply number",
    "ServerDisk": "syncs size has_failed unsynced has_unsynced_names keep_all keep_only flip_bit_of",
    "DiskFaults": "delay capacity sync_fails loses_unsynced",
    "Waiting": "__init__ situation answer finish finish_after_faults unanswered",
    "Asking": "get put append check check_same",
    "Stream": "__init__ longest stop",
    "History": "__init__ operations calls begin begin_transaction begin_swap end_transaction in_flight end",
    "Operation": "client op key value result call return_ expected reads writes all_keys",
    "HarnessCall": "address request call reply return_",
    "StateTable": (
        "title legend facts numbered_by failure_subject __init__ roles questions sent answered returned logged "
        "row_group shows_row legend_for why_incomplete forget put row number label"
    ),
    "Cell": "text colour mark detail",
    "SeenCall": "__init__ src dst method request reply",
    "NoStart": "__init__",
    "Mistake": "student_bug name why edits caught_by suite",
    "Freedom": "name why edits when suites spends solutions",
    "Edit": "file old new",
    "MistakeKind": "what in_2015 left_out",
    # labs.layout
    "Layout": "opening commands experiments observer clerk peers durable keeps_data",
    "Launch": "role name arguments is_clerk",
    "Experiment": "name question steps",
    "Instruction": "line see",
    "Observer": "questions update describe choices until close",
    "Observed": "state answers silent disk has_disk_faults",
    "ClusterPicture": "now headline servers links operations config shards",
    "SeenServer": "name role state duty detail group deaf is_clerk above disk has_disk_faults",
    "TypedCommand": "session arguments get server number",
    "LiveSession": (
        "cluster shape starts paused say start look observed picture servers clerk free_clerk new_clerk idle_clerk"
    ),
}
