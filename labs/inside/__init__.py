"""The view inside the servers: for each row of a story, the lines that ran, the variables and the prints.

`lab show` repeats a simulated failure once, in a worker process, and saves the views for the report.

* `recording`: Chooses the failures, checks that each repetition is the run that has failed, and saves the records.
* `moments`: Finds the moments at which each process takes part in a row.
* `worker`: The worker process, and its messages.
* `observer`: Watches the repetition, and cuts the work of each process into segments at these moments.
* `executed_lines`: Notes which lines of the user's files run, in Python and in Go.
* `views`: Puts the segments together to the view of each row, in the form of `labs/traces/inside_record.py`.

How it works, and why:

* In a *turn*, a process gets one event, such as a message or a timer, and runs until all its tasks or goroutines wait.
  Turns never overlap, and they are the same in both languages. So a row owns the turns in which its messages are sent
  or arrive, and nothing has to follow a request from task to task.
* Copying the variables after every turn would take twenty times as long as the run. So all other turns between two
  moments form one segment. The page shows these, too, as "earlier" and "meanwhile".
* The reader chooses the row, and the view has all that happened in it. Nothing is ranked or guessed.
* Looking calls none of the user's code. If the repetition's digest differs from the trace's anyway, there is no view.
* Only the files of the submission are shown, and so never a test, or a reference solution on which it builds.
"""
