/**
 * Draws a lab's state table, for the report and the panel. It knows no lab, and inserts every text as text.
 *
 * There is a row for each server. A column is a fact, such as "term", or a number, such as an index of the log.
 * A cell is `{text, colour, mark, detail}`, or null if nothing is known.
 */

import {el} from "./dom.js";

/** The number of colours in table.css. */
const COLOURS = 8;
/** Up to this many numbered columns are all shown. */
const FEW = 12;
/** If at least this many columns in a row look the same, only the first and the last are shown. */
const RUN = 4;
/** Numbered columns that are shown on each side of the latest change. */
const AROUND = 100;
/** Stands for columns that are left out. */
const GAP = -1;

export class StateTable {
  constructor(element) {
    this.title = el("h3");
    this.grid = el("div", {class: "grid", tabindex: 0, role: "group", "aria-label": "the state of each server"});
    this.legend = el("p", {class: "meaning"});
    element.classList.add("state-table");
    element.replaceChildren(this.title, this.grid, this.legend);
    new ResizeObserver(() => this._scroll()).observe(this.grid);
  }

  /** Shows a table. The cells in `changed` get a frame, and the column `focus` is scrolled into view. */
  show({title, legend, rows, columns, cells}, {changed = new Set(), focus = columns.at(-1)} = {}) {
    const places = shownColumns(columns, cells, columns.indexOf(focus));
    const heads = places.map((place) => el("th", {scope: "col", class: typeof columns[place] === "string" && "fact"},
      place === GAP ? "…" : String(columns[place])));
    const table = el("table", {}, el("thead", {}, el("tr", {}, el("td", {class: "fact"}), ...heads)),
      el("tbody", {}, ...rows.map((name, row) => el("tr", {}, el("th", {scope: "row", class: "fact"}, name),
        ...places.map((place, at) => (place === GAP ? el("td", {}, cells[row][places[at - 1]] ? "…" : "")
          : drawnCell(cells[row][place], columns[place], changed)))))));
    this.title.textContent = title;
    this.legend.textContent = legend;
    if (table.isEqualNode(this.drawn)) return;  // keeps the reader's tooltip and scroll position
    this.drawn = table.cloneNode(true);
    this.grid.replaceChildren(table);
    this.focus = heads[places.findLastIndex((place) => place !== GAP && place <= columns.indexOf(focus))];
    this._scroll();
  }

  /** Scrolls to the column in focus. The facts stay in view, unless they would take most of the room. */
  _scroll() {
    const {grid, focus} = this, facts = [...grid.querySelectorAll("thead .fact")], lefts = [0];
    for (const each of facts) lefts.push(lefts.at(-1) + each.getBoundingClientRect().width);
    const fits = lefts.at(-1) < grid.clientWidth * 0.75;
    for (const each of grid.querySelectorAll(".fact")) each.style.left = fits ? `${lefts[each.cellIndex]}px` : "";
    if (focus && fits) grid.scrollLeft = focus.offsetLeft + 2 * focus.offsetWidth - grid.clientWidth;
  }
}

function drawnCell(cell, column, changed) {
  const place = el("td", {class: typeof column === "string" && "fact"});
  if (!cell) return place;
  const looks = ["cell", Number.isInteger(cell.colour) && `coloured colour-${cell.colour % COLOURS}`,
    ["strong", "faint"].find((mark) => mark === cell.mark), changed.has(cell) && "changed"];
  place.append(el("span", {class: looks.filter(Boolean).join(" "), title: cell.detail || null}, cell.text));
  return place;
}

/** Returns the places of the columns to draw, with a `GAP` wherever some are left out. */
function shownColumns(columns, cells, focus) {
  const all = [...columns.keys()], isKnown = (place) => cells.some((row) => row[place]);
  const facts = all.filter((place) => typeof columns[place] === "string");
  const numbered = all.filter((place) => typeof columns[place] !== "string");
  if (numbered.length <= FEW) return all;
  const look = (place) => JSON.stringify(cells.map(({[place]: cell}) => cell && [cell.text, cell.colour, cell.mark]));
  const runs = [];
  for (const place of numbered.filter(isKnown)) {
    if (columns[place - 1] === columns[place] - 1 && look(place - 1) === look(place)) runs.at(-1).push(place);
    else runs.push([place]);
  }
  const kept = runs.flatMap((run) => (run.length < RUN ? run : [run[0], GAP, run.at(-1)]));
  const middle = Math.max(AROUND, kept.findLastIndex((place) => place !== GAP && place <= focus));
  return [...facts, ...(middle > AROUND ? [GAP] : []), ...kept.slice(middle - AROUND, middle + AROUND),
    ...(middle + AROUND < kept.length ? [GAP] : [])];
}
