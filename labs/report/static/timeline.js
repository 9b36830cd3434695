/** The state table of a recorded run, with a slider that moves it from one change to the next. */

import {el} from "./dom.js";
import {StateTable} from "./table.js";

export class Timeline {
  /** `history.changes` has `[event, row, column, cell]`, in order. `onMove(event)` must `show` the reader's choice. */
  constructor(element, history, trace, onMove) {
    this.history = history;
    this.trace = trace;
    this.table = new StateTable(element);
    /** The events at which the slider stops. */
    this.stops = [...new Set([0, trace.failure, ...history.changes.map(([event]) => event)])].sort((one, other) => one - other);
    const move = (event) => event !== undefined && onMove(event);
    const button = (text, label, find) => el("button", {type: "button", title: label, "aria-label": label, onclick: () => move(find())}, text);
    this.slider = el("input", {type: "range", min: 0, max: this.stops.length - 1, "aria-label": "the time of the table",
      oninput: () => move(this.stops[this.slider.value])});
    this.when = el("output");
    this.cause = el("p", {class: "cause"});
    this.table.title.after(el("div", {class: "timeline"},
      button("◀", "the previous change", () => this.stops.findLast((each) => each < this.event)), this.slider,
      button("▶", "the next change", () => this.stops.find((each) => each > this.event)), this.when));
    this.table.grid.after(this.cause);
    this.show(trace.failure);
  }

  /** Shows the table as it was just after an event. */
  show(event) {
    const {trace, history} = this, past = history.changes.filter(([each]) => each <= event), latest = past.at(-1)?.[0];
    const placesOf = (names) => new Map(names.map((name, place) => [name, place]));
    const rows = placesOf(history.rows), columns = placesOf(history.columns);
    const cells = history.rows.map(() => history.columns.map(() => null));
    for (const [, row, column, cell] of past) cells[rows.get(row)][columns.get(column)] = cell;
    this.table.show({...history, cells}, {
      changed: new Set(past.filter(([each]) => each === latest).map(([, , , cell]) => cell)),
      focus: (event === trace.failure ? disputed(history.columns, cells, trace.story.values) : undefined)
        ?? past.findLast(([, , column, cell]) => cell && typeof column === "number")?.[2],
    });
    this.event = event;
    this.slider.value = this.stops.findLastIndex((each) => each <= event);
    this.when.textContent = `at ${trace.t[event].toFixed(4)} s${event === trace.failure && trace.hasFailed ? ", the failure" : ""}`;
    this.slider.setAttribute("aria-valuetext", this.when.textContent);
    this.cause.textContent = this.cause.title = latest === undefined ? "Nothing is known yet."
      : latest === trace.verdict?.event ? "Last change: the servers' answers when they were asked after the test."
      : `Last change, at ${trace.t[latest].toFixed(4)} s: ${trace.lanes[trace.lane[latest]]?.name ?? ""} ${trace.describe(latest)}`;
  }
}

/** Returns the first numbered column with one of the values in dispute, or else with strong cells that differ. */
function disputed(columns, cells, values) {
  const first = (fits) => columns.find((column, place) => typeof column === "number" && fits(cells.map((row) => row[place]).filter(Boolean)));
  return first((known) => known.some(({text}) => values.includes(text)))
    ?? first((known) => new Set(known.filter(({mark}) => mark === "strong").map(({text, colour}) => `${colour} ${text}`)).size > 1);
}
