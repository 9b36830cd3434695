/** The rows of the story's sequence diagram, which labs/report/sequence.html has drawn. They can be clicked. */

const STEPS = {ArrowUp: -1, ArrowDown: 1};

export class Sequence {
  /**
   * `lines` are those of `Trace.story`. `onPick(line)` is called when the reader chooses a row, and `onMark(line)`
   * whenever another row becomes the current one.
   */
  constructor(element, lines, onPick, onMark) {
    Object.assign(this, {lines, onPick, onMark, current: -1});
    this.rows = [...element.querySelectorAll("button")].slice(0, lines.length);
    this.rows.forEach((row, place) => {
      if (lines[place].letter) row.dataset.letter = lines[place].letter;
      row.addEventListener("click", () => this._pick(place));
      row.addEventListener("keydown", (event) => {
        if (event.key in STEPS && this._moveTo(place + STEPS[event.key])) event.preventDefault();
      });
    });
  }

  /** Marks the last row that has happened at this event. */
  show(event) {
    this._mark(this.lines.findLastIndex((line) => line.moment <= event));
  }

  /** Chooses the row that is this many rows below the current one. */
  move(count) {
    this._moveTo(this.current + count);
  }

  _moveTo(place) {
    if (!this.rows[place]) return false;
    this._pick(place);
    this.rows[place].focus();
    return true;
  }

  _pick(place) {
    this.onPick(this.lines[place]);
    this._mark(place);
  }

  _mark(current) {
    if (current === this.current) return;
    this.current = current;
    this.rows.forEach((row, place) => (place === current ? row.setAttribute("aria-current", "step") : row.removeAttribute("aria-current")));
    if (current >= 0) this.onMark(this.lines[current]);
  }
}
