"""Explain a failed run: a few lines about the subject of its failure, and the state table at that moment.

These lines are the *story*. Every line repeats recorded events. Nothing here guesses the cause, or the faulty line of
the solution. The modules use these terms:

* The *subject* is what the failure is about, such as a key, a shard or a Paxos instance.
* A *value in dispute* is a value that the failure is about, such as the expected and the actual result of a Get.
* The *layer below* is a service on which the lab builds, such as Paxos below a key/value store.

The modules:

* `focus`: Finds the failing operation in the trace. `guessing` reads the subject from the failure's text.
* `topics`: Decides whether a message is about the subject, about something else, or neither.
* `groups`: Finds the groups and clusters of servers.
* `exchanges`: Finds what became of each request. `setbacks` finds requests that bring outdated data.
* `slicing`: Cuts the run down to the cluster and the time of the failure, and sorts its messages by topic.
* `rules`: The rules that choose the events of a story. `variety` puts different kinds of message first.
* `lines`: A line of a story. `narrator` writes the lines about messages, and `shortening` shortens long messages.
* `faults`: The lines about deaths, pauses, disks and links.
* `remarks`: The other lines: roles, logs, what did not happen, and the failure itself.
* `telling`: Applies the rules until the story is full.
* `table_text`: Prints the lab's state table.
* `explaining`: Adds the story and the table to a `Failure`.
"""
