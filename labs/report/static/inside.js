/** The view inside the servers, for the current row of the story. See labs/traces/inside_record.py. */

import {el} from "./dom.js";
import {sources} from "./source.js";
import {VariableTree} from "./variables.js";

export class Inside {
  constructor(element, record) {
    this.record = record;
    this.rows = new Map(record.rows.map((row) => [row.key, row]));
    this.tree = new VariableTree(record.values);
    this.tabs = el("div", {class: "processes"});
    this.code = el("div", {class: "code"});
    this.steps = el("div", {class: "steps"});
    this.state = el("div", {class: "variables"});
    element.append(this.tabs, this.code, this.steps, this.state);
  }

  /** Shows the row of the story that has this key. */
  show(key) {
    const row = this.rows.get(key);
    this.processes = row?.processes ?? [];
    if (this.processes.length) {
      this._choose(this.processes.find(({name}) => name === row.first));
    } else {
      for (const part of [this.tabs, this.steps, this.state]) part.replaceChildren();
      this.code.replaceChildren(note("No server or clerk takes part in this row."));
    }
  }

  /** Shows the process that is this many tabs to the right. */
  move(count) {
    const next = this.processes[this.processes.indexOf(this.process) + count];
    if (next) this._choose(next);
  }

  _choose(process) {
    this.process = process;
    const tabs = this.processes.map((each) =>
      el("button", {type: "button", "aria-pressed": String(each === process), onclick: () => this._choose(each)}, each.name));
    const hadFocus = this.tabs.contains(document.activeElement) || this.steps.contains(document.activeElement);
    this.tabs.replaceChildren(el("h3", {}, "Inside"), ...tabs, el("span", {class: "keys"}, "↑ ↓ rows, ← → servers"));
    if (hadFocus) tabs[this.processes.indexOf(process)].focus({preventScroll: true});
    this._narrow(null);
  }

  /** Shows one step alone. With null, shows the row's own steps. If it has none, shows the earlier ones as such. */
  _narrow(step) {
    const {steps, name} = this.process, own = steps.filter((each) => each.is_own), isIdle = !step && !own.length;
    const shown = step ? [step] : isIdle ? steps : own;
    const between = step ? [] : steps.slice(steps.indexOf(shown[0])).filter((each) => !shown.includes(each));
    this._showCode(shown.flatMap((each) => each.lines), between.flatMap((each) => each.lines), isIdle);

    const focused = [...this.steps.querySelectorAll("button")].indexOf(document.activeElement);
    const entries = steps.map((each) => stepElement(each, shown.includes(each), () => this._narrow(each === step ? null : each)));
    this.steps.replaceChildren(isIdle ? note(`No step of ${name} belongs to this row.`) : "", ...entries);
    entries[focused]?.firstChild.focus({preventScroll: true});
    this.steps.scrollTop = step ? entries[steps.indexOf(step)].offsetTop : 0;

    this._showState(step, isIdle ? [] : shown.flatMap((each) => each.changes.map(([path]) => path)));
  }

  _showState(step, changed) {
    const {name, steps} = this.process, {state} = step ?? this.process, time = (step ?? steps.at(-1))?.ended;
    this.state.replaceChildren(el("h4", {}, `Variables of ${name}${time === undefined ? "" : ` after ${seconds(time)} s`}`),
      this.process.note && !step ? note(this.process.note) : "", ...(typeof state === "string" ? [note(state)] : this.tree.rows(state, changed)));
  }

  _showCode(places, meanwhile, isEarlier) {
    const files = sources(this.record.files, places, meanwhile);
    this.code.classList.toggle("earlier", isEarlier);
    this.code.replaceChildren(...(files.length ? files : [note("The report has no line that ran here.")]));
    const first = this.code.querySelector(`[data-line="${places[0]?.[1]}"]`);
    this.code.scrollTop = first ? first.offsetTop - 3 * first.offsetHeight : 0;
  }
}

/** A step that is shown lists its prints and changes. Another one only names them. */
function stepElement(step, isShown, onclick) {
  const time = step.began === step.ended ? seconds(step.began) : `${seconds(step.began)} to ${seconds(step.ended)}`;
  const heading = el("button", {type: "button", "aria-pressed": String(isShown), title: "show this step alone", onclick},
    el("span", {class: "time"}, time), " ", step.label, isShown ? "" : el("span", {class: "effects"}, summaryOf(step)));
  if (!isShown) return el("div", {class: "step"}, heading);
  const changes = step.changes.map(([path, old, now]) => el("div", {class: "change"}, el("b", {}, path), ": ", el("del", {}, old), " → ", el("ins", {}, now)));
  const notes = step.notes.length || changes.length ? step.notes : ["No variable changed."];
  return el("div", {class: "step"}, heading, ...step.prints.map((line) => el("div", {class: "printed"}, line)), ...changes, ...notes.map(note));
}

function summaryOf({changes, prints}) {
  const names = [...new Set(changes.map(([path]) => path.split("[")[0]))];
  return (prints.length ? ", prints" : "") + (names.length ? `, changes ${names.join(", ")}` : "");
}

const note = (text) => el("p", {class: "none"}, text);
const seconds = (time) => time.toFixed(4);
