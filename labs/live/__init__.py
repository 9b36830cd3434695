"""`lab up`: start a cluster of real processes and control it from the terminal or the browser.

* `up`: The command `lab up`. It starts the cluster, and cleans up at the end.
* `layouts`: How a lab describes its servers, clerks and commands. Labs import this from `labs.layout`.
* `data_folder`: The folder of `lab up --data`, in which a cluster keeps its data.
* `live_session`: The running cluster, and the commands that the user has given.
* `cluster_state`: Describes the state of the cluster, using the answers of its servers.
* `leader_detection`: Finds the leader of a group from the requests between its servers.
* `command_table`: The table of commands, and the function that runs one.
* `key_value_commands`, `server_commands`, `network_commands`, `message_commands`, `session_commands`: The commands.
  Their docstrings are the help texts.
* `session_scripts`, `python_literals`: Save a session as a script, or as a graded test.
* `terminal`: The prompt, with a line below it that shows all servers.
* `web_panel`: The page in the browser. Its scripts are in `static`.

How it works, and why:

* All commands are in one table. The prompt, the help, the buttons of the panel, scripts and saved tests are made from
  it. So everything that can be clicked can also be typed, saved and replayed.
* Every link has a tap, which passes its messages through the harness. So the session sees all messages. For example,
  it can find the leader from the order of the requests, although no server reports who the leader is. With `--data`
  there are no taps, because such a session may last for months.
* If an operation has no answer after a second, it continues in the background. Meanwhile the user can repair the
  cluster.
* If a server exits unexpectedly, the session continues. In a graded test, that would be a failure.
* Any page in the same browser can send requests to this machine. So the panel's address contains a secret token, and
  requests from other pages are refused.
"""
