/** The variables of a server as a tree. See `StoredValue` in labs/traces/inside_record.py. */

import {el} from "./dom.js";

export class VariableTree {
  constructor(values) {
    this.values = values;
    /** The paths that the reader has unfolded. They stay so in other rows and on other servers. */
    this.open = new Set();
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
    const [summary, , size, keys] = typeof part === "string" ? [part, "", 0, []] : this.values[part];
    const text = [el("b", {class: isChanged && "changed"}, name), " = ", summary];
    if (!keys.length && !size) return el("div", {class: "variable"}, ...text);
    const details = el("details", {class: "variable", open: this.open.has(path)}, el("summary", {}, ...text));
    const unfold = () => {
      if (details.open) this.open.add(path);
      else this.open.delete(path);
      if (details.open && details.children.length === 1) details.append(...this.rows(part, changed, path));
    };
    details.addEventListener("toggle", unfold);
    unfold();
    return details;
  }
}
