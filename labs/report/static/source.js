/** The user's source files, with the lines that ran. As in a diff, stretches of other lines are left out. */

import {el} from "./dom.js";

/** This many lines stay visible around each line that ran. */
const CONTEXT = 2;
/** A shorter stretch is shown, because it often is the branch that was not taken. A report has no other lines (see inside_record.py). */
const SHORTEST_GAP = 5;

/**
 * Returns an element for each file in `places`, which has `[file, line]` in the order in which the lines first ran.
 * The lines in `meanwhile` get another mark, so that they do not look skipped. They add no lines.
 */
export function sources(files, places, meanwhile) {
  const linesIn = (all, file) => new Set(all.filter(([each]) => each === file).map(([, line]) => line));
  return [...new Set(places.map(([file]) => file))].map((file) => listing(files[file], linesIn(places, file), linesIn(meanwhile, file)));
}

function listing({name, lines}, ran, meanwhile) {
  const near = new Set([...ran].flatMap((line) => Array.from({length: 2 * CONTEXT + 1}, (_, offset) => line - CONTEXT + offset)));
  const look = (number) => (ran.has(number) ? "line ran" : meanwhile.has(number) ? "line meanwhile" : "line");
  const row = (number) => lineElement(number, lines[number - 1].replaceAll("\t", "    "), look(number));
  const rows = [];
  let skipped = [];
  for (let number = 1; number <= lines.length; number++) {
    if (near.has(number)) {
      rows.push(...folded(skipped, row), row(number));
      skipped = [];
    } else {
      skipped.push(number);
    }
  }
  const legend = [el("span", {class: "ran"}, "ran", el("i", {}, " earlier")), meanwhile.size ? el("span", {class: "meanwhile"}, "ran meanwhile") : ""];
  return el("div", {class: "file"}, el("h4", {}, name, ...legend), ...rows, ...folded(skipped, row));
}

/** A line that ran wraps, and its rest is indented further than its beginning. Any other line is cut. */
function lineElement(number, text, look) {
  const indent = text.length - text.trimStart().length;
  return el("div", {class: look, "data-line": number, title: text.trim(), style: `--indent: ${indent}ch`}, el("span", {}, text));
}

function folded(numbers, row) {
  if (numbers.length < SHORTEST_GAP) return numbers.map(row);
  return [el("div", {class: "fold"}, `⋯ lines ${numbers[0]} to ${numbers.at(-1)}`)];
}
