"""The report of a run: one page that shows every failure, with a sequence diagram of its story.

* `collect_results`: Collects the results, failures and traces of a run.
* `columnar_trace`: Packs a trace, so that the page stays small and opens fast.
* `sequence_diagram`: Lays out the story of a failure as a sequence diagram, which `sequence.html` draws.
* `whole_messages`: The requests and replies to which a row of that diagram unfolds.
* `saved_diagrams`: Keeps these diagrams for the students' pages of `lab grade`.
* `page`: Writes the page.
* `show_command`: `lab show` makes the report and opens it in a browser.
* `headless_browser`: Controls a browser, for tests and measurements.

Below the story, a picture shows the whole run. It is drawn by the scripts in `static`:

* `model`: Turns events into lanes, arrows and operations, and links the story to them.
* `painter`: Draws the part of the picture that is visible.
* `diagram`: Lets the user move, zoom and select. It uses `list` and `details`.
* `table`, `timeline`: Draw the state table, and move it through time.
* `sequence`: Lets the user choose a row of the story.
* `inside`: Shows the view inside the servers for that row. It uses `source` and `variables`.
* `report`: The script of the page itself.
* `dom`: Creates elements.

How it works, and why:

* The page is one file that needs no network, so it can be sent to somebody.
* The scripts use no library and no build step. A page that is opened from a file cannot import modules, so `page`
  joins them into one script. The panel of `lab up` imports the same modules directly.
* Most of what the page shows was written by a submission. So all of it is inserted as text, never as HTML, and the
  page's security policy allows no other script.
* Events can be added one by one, because the panel of `lab up` shows a trace that still grows.

The report does not use WebGL, because a canvas is fast enough. It leaves out large traces of tests that passed.
"""
