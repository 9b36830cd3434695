/** The rows of the story's sequence diagram, which labs/report/sequence.html has drawn. They can be clicked. */

const STEPS = {ArrowUp: -1, ArrowDown: 1};

export class Sequence {
  /** `lines` are those of `Trace.story`. `onPick(line)` is called when the reader chooses a row. */
  constructor(element, lines, onPick) {
    this.lines = lines;
    this.rows = [...element.querySelectorAll("button")].slice(0, lines.length);
    this.rows.forEach((row, place) => {
      if (lines[place].letter) row.dataset.letter = lines[place].letter;
      row.addEventListener("click", () => {
        onPick(lines[place]);
        this._mark(place);
      });
      row.addEventListener("keydown", (event) => this._key(event, place));
    });
  }

  /** Marks the last row that has happened at this event. */
  show(event) {
    this._mark(this.lines.findLastIndex((line) => line.moment <= event));
  }

  _mark(current) {
    this.rows.forEach((row, place) => (place === current ? row.setAttribute("aria-current", "step") : row.removeAttribute("aria-current")));
  }

  _key(event, place) {
    const next = this.rows[place + STEPS[event.key]];
    if (!next) return;
    event.preventDefault();
    next.focus();
    next.click();
  }
}
