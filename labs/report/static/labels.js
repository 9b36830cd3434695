/** Finds room for the labels of arrows. A label stays on its sender's lane, and covers no other text. */

export const LABEL_HEIGHT = 15;
const SPACE = 5;
/** The distances from its arrow that a label may have, in pixels, if it must be shown. */
const DISTANCES = Array.from({length: 24}, (_, step) => SPACE + 8 * step);

export class Labels {
  /** `bounds` and each of `taken` are boxes: `{left, right, top, bottom}`. */
  constructor(bounds, taken) {
    this.bounds = bounds;
    this.taken = taken;
  }

  /**
   * Reserves a box beside the start of an arrow, between `lane.top` and `lane.bottom`. Returns it with the point `x`,
   * `y` that it belongs to, or null if there is no room. With `insist`, the box may be further to the left or right.
   */
  place({x0, y0, y1}, lane, width, insist) {
    const above = Math.max(lane.top, Math.min(y0, lane.line) - LABEL_HEIGHT - 3);
    const below = Math.min(lane.bottom - LABEL_HEIGHT, Math.max(y0, lane.line) + 3);
    const tops = y1 > y0 ? [below, above] : [above, below];
    for (const away of insist ? DISTANCES : [SPACE]) {
      for (const top of insist ? tops : tops.slice(0, 1)) {
        for (const left of insist ? [x0 + away, x0 - away - width] : [x0 + away]) {
          const box = {left, right: left + width, top, bottom: top + LABEL_HEIGHT, x: x0, y: y0};
          if (!this._isFree(box)) continue;
          this.taken.push(box);
          return box;
        }
      }
    }
    return null;
  }

  _isFree({left, right, top, bottom}) {
    const {bounds} = this;
    return left >= bounds.left && right <= bounds.right && top >= bounds.top && bottom <= bounds.bottom
      && !this.taken.some((each) => left < each.right && right > each.left && top < each.bottom && bottom > each.top);
  }
}
