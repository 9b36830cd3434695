/** The page of a run. It shows one view at a time, and makes each picture when it is first shown. */

import {Diagram} from "./diagram.js";
import {copy} from "./dom.js";
import {Inside} from "./inside.js";
import {Sequence} from "./sequence.js";
import {Timeline} from "./timeline.js";

const COPIED = 1500;

/** Unpacks a trace or a record that is embedded in the page. */
async function unpacked(name) {
  const held = document.getElementById(name), bytes = Uint8Array.from(atob(held.textContent), (letter) => letter.charCodeAt(0));
  held.remove();
  return new Response(new Blob([bytes]).stream().pipeThrough(new DecompressionStream("gzip"))).json();
}

/** Fills the picture, the table, the story and the view inside the servers, and makes each follow the others. */
function fill(view, diagram, {header, columns, table, story}, record) {
  diagram.load(header, columns, {roles: table?.roles, story});
  const {trace} = diagram;
  const figure = view.querySelector(".story");
  const inside = record && new Inside(view.querySelector(".inside"), record);
  const sequence = figure && new Sequence(figure, trace.story.lines, (line) => {
    diagram.toLine(line);
    timeline?.show(line.moment);
    diagram.point(line.moment);
  }, (line) => inside?.show(line.key));
  const timeline = table?.rows.length ? new Timeline(view.querySelector(".servers"), table, trace, moveTo) : null;

  function show(event) {
    timeline?.show(event);
    sequence?.show(event);
  }

  function moveTo(event) {
    show(event);
    diagram.point(event);
  }

  diagram.options.onSelect = (event) => event >= 0 && timeline && moveTo(event);
  diagram.options.onFailure = () => show(trace.failure);
  sequence?.show(trace.failure);
  if (!inside) return;
  const column = view.querySelector(".outside");
  column.scrollTop = figure.offsetTop + figure.offsetHeight - column.clientHeight;  // to the current row, which is the last
  addEventListener("keydown", (event) => view.hidden || onArrowKey(event, sequence, inside));
}

/** Up and down choose a row, left and right a process. The table and the picture keep their own keys. */
function onArrowKey(event, sequence, inside) {
  const isOurs = event.target === document.body ? scrollY < innerHeight / 2 : event.target.matches(".window :not(.servers *)");
  if (!isOurs || event.defaultPrevented || event.altKey || event.ctrlKey || event.metaKey || event.shiftKey) return;
  if (event.key === "ArrowUp" || event.key === "ArrowDown") sequence.move(event.key === "ArrowUp" ? -1 : 1);
  else if (event.key === "ArrowLeft" || event.key === "ArrowRight") inside.move(event.key === "ArrowLeft" ? -1 : 1);
  else return;
  event.preventDefault();
}

class Report {
  constructor() {
    this.diagrams = new Map();
    this.views = [...document.querySelectorAll(".view")];
    this.theme = document.getElementById("theme");
    this.theme.addEventListener("change", () => this.colour());
    addEventListener("hashchange", () => this.show());
    for (const button of document.querySelectorAll(".copy")) button.addEventListener("click", () => this.copy(button));
    this.ready = this.show();
  }

  /** Shows the view that the address names. Without a name, that is the overview, or the test if there is only one. */
  async show() {
    const named = this.views.find((view) => `#${view.id}` === location.hash);
    const scenes = this.views.filter((view) => view.classList.contains("scene"));
    const view = named ?? (scenes.length === 1 ? scenes[0] : this.views[0]);
    for (const each of this.views) each.hidden = each !== view;
    requestAnimationFrame(() => scrollTo(0, 0));  // after the browser has scrolled to the view itself
    const place = view.querySelector(".picture");
    if (!place || this.diagrams.has(view.id)) return;
    const diagram = new Diagram(place);
    this.diagrams.set(view.id, diagram);
    const record = view.querySelector(".inside")?.dataset.record;
    fill(view, diagram, await unpacked(place.dataset.trace), record && await unpacked(record));
    await new Promise(requestAnimationFrame);
    await new Promise((drawn) => setTimeout(drawn));
    /** Milliseconds from loading the page to the first picture, for benchmarks. */
    this.opened ??= performance.now();
  }

  get diagram() {
    return this.diagrams.get(this.views.find((view) => !view.hidden).id);
  }

  colour() {
    if (this.theme.value) document.documentElement.dataset.theme = this.theme.value;
    else delete document.documentElement.dataset.theme;
    for (const diagram of this.diagrams.values()) diagram.theme(null);
  }

  async copy(button) {
    const done = await copy(button.previousElementSibling.textContent);
    button.textContent = done ? "copied" : "not copied";
    setTimeout(() => button.replaceChildren("copy"), COPIED);
  }
}

globalThis.report = new Report();
