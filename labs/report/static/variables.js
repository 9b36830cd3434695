/** The variables of a server as a tree. See `StoredValue` in labs/traces/inside_record.py. */

import {el} from "./dom.js";

/** A variable that is an object with a longer text than this is unfolded at first. */
const LONGEST_FOLDED = 40;

export class VariableTree {
  constructor(values) {
    this.values = values;
    /** Whether the reader has unfolded or folded a path. It stays so in other rows and on other servers. */
    this.chosen = new Map();
  }

  /** Returns the rows for the parts of a value. `changed` has the paths to mark. */
  rows(index, changed, path = "") {
    const [, kind, size, keys, parts] = this.values[index];
    const rows = keys.map((key, place) => {
      const name = kind === "record" ? key : `[${key}]`, inner = kind === "record" && path ? `${path}.${key}` : path + name;
      return kind === "set" ? el("div", {class: "variable"}, key) : this._row(name, parts[place], inner, changed);
    });
    if (size > keys.length) rows.unshift(el("p", {class: "none"}, `Left out: ${size - keys.length} of ${size} entries.`));
    return rows;
  }

  _row(name, part, path, changed) {
    const isChanged = changed.some((each) => each.startsWith(path) && [undefined, ".", "["].includes(each[path.length]));
    const [summary, kind, size, keys] = typeof part === "string" ? [part, "", 0, []] : this.values[part];
    const text = [el("b", {class: isChanged && "changed"}, name), " = ", el("span", {}, summary)];
    if (!keys.length && !size) return el("div", {class: "variable"}, ...text);
    const open = this.chosen.get(path) ?? (kind === "record" && path === name && summary.length > LONGEST_FOLDED);
    const details = el("details", {class: "variable", open}, el("summary", {onclick: () => this.chosen.set(path, !details.open)}, ...text));
    const fill = () => details.open && details.children.length === 1 && details.append(...this.rows(part, changed, path));
    details.addEventListener("toggle", fill);
    fill();
    return details;
  }
}
