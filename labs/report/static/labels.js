/** Finds room for the labels of arrows, so that they cover neither each other nor other text. */

export const LABEL_HEIGHT = 15;
const SPACE = 5;
/** How far a label may move away from its arrow, in pixels. */
const SHIFTS = [0, 16, -16, 32, -32, 48, -48, 64, -64];

export class Labels {
  /** `bounds` and each of `taken` are boxes: `{left, right, top, bottom}`. */
  constructor(bounds, taken) {
    this.bounds = bounds;
    this.taken = taken;
  }

  /**
   * Reserves a box beside an arrow. Returns it with the point `x`, `y` of the arrow that it belongs to, or null if
   * there is no room. With `insist`, the box may be further away.
   */
  place({x0, y0, x1, y1}, width, insist) {
    for (const shift of insist ? SHIFTS : [0]) {
      for (const share of insist ? [0.5, 0.3, 0.7, 0.15, 0.85, 0, 1] : [0.5]) {
        const x = x0 + (x1 - x0) * share, y = y0 + (y1 - y0) * share, top = y + shift - LABEL_HEIGHT / 2;
        const away = SPACE + Math.abs(shift) / 3;
        for (const left of insist ? [x + away, x - away - width] : [x + away]) {
          const box = {left, right: left + width, top, bottom: top + LABEL_HEIGHT, x, y};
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
