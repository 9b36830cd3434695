/** Draws the visible part of a trace on a canvas, and finds what is under the pointer. */

import {INFO, STATE_SIGNS} from "./kinds.js";
import {FAILED, KINDS, LOST, OK, PENDING, operationText} from "./model.js";
import {LABEL_HEIGHT, Labels} from "./labels.js";

export const AXIS = 28;
const LANE = 62, ROW = 24, BAR = 19;
/** Lanes shrink so that all are visible, but to no less than this share of their height. */
const CLOSEST = 0.78;
/** Up to this many arrows are drawn one by one. If there are more, one arrow stands for several neighbours. */
const MOST_ARROWS = 1500;
/** Lines per path. A canvas draws several short paths much faster than a long one. */
const PATH = 50;
/** Up to this many visible arrows are labelled with their method. */
const MOST_NAMES = 70;
/** Bars narrower than this many pixels are drawn without an edge. */
const SLIM = 4;
const HEAD = 6, CROSS = 4.5, GRIP = 7, STUB = 34;
const MONO = "11px ui-monospace, 'DejaVu Sans Mono', Menlo, Consolas, monospace", SANS = "11px system-ui, sans-serif";
/** The width of a character in the monospaced font, and the average width in the other. */
const CHARACTER = 6.63, LETTER = 6.2;
const BLOCK = 64;
/** The height of a band about links, and of a call that could not be sent. Both leave the lanes free under a partition. */
const STRIP = 11, REFUSED = 14;

/** An index of intervals on the axis, which finds those in a window. */
class Index {
  constructor(items, from, until) {
    const starts = Float64Array.from(items, from), order = new Uint32Array(items.length).map((_, i) => i);
    let sorted = true;
    for (let i = 1; i < starts.length && sorted; i++) sorted = starts[i - 1] <= starts[i];
    if (!sorted) order.sort((one, other) => starts[one] - starts[other]);
    this.items = items;
    this.order = order;
    this.starts = Float64Array.from(order, (i) => starts[i]);
    this.ends = Float64Array.from(order, (i) => Math.max(starts[i], until(items[i])));
    this.latest = new Float64Array(Math.ceil(items.length / BLOCK)).fill(-Infinity);
    for (let i = 0; i < this.ends.length; i++) {
      const block = (i / BLOCK) | 0;
      if (this.ends[i] > this.latest[block]) this.latest[block] = this.ends[i];
    }
  }

  /** Calls `visit` with each item that overlaps the window, in the order in which they begin. */
  each(from, until, visit) {
    const stop = this.first(until);
    for (let i = 0; i < stop; i++) {
      if (i % BLOCK === 0 && this.latest[i / BLOCK] < from) i += BLOCK - 1;
      else if (this.ends[i] >= from) visit(this.items[this.order[i]]);
    }
  }

  /** Returns how many items begin at or before `x`. */
  first(x) {
    let low = 0, high = this.starts.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.starts[middle] <= x) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** The positions of everything on one axis, physical or logical time. Created again when the trace has grown. */
export class Plan {
  constructor(trace, logical) {
    this.trace = trace;
    this.logical = logical;
    this.length = Math.max(trace.lengthOf(logical), logical ? 10 : 1e-3);
    const at = logical ? trace.logical : trace.t, end = this.length;
    const from = logical ? (band) => band.logicalFrom : (band) => band.from;
    const until = logical ? (band) => Math.min(band.logicalUntil, end) : (band) => Math.min(band.until, end);
    this.hasStory = trace.story.lines.some((line) => line.letter);
    this.at = at;
    this.from = from;
    this.until = until;
    this.arrows = new Index(trace.arrows.filter((each) => trace.isDrawn(each.first)), (each) => at[each.first], (each) => at[each.last < 0 ? each.first : each.last]);
    this.operations = new Index(trace.operations, (each) => at[each.call], (each) => (each.answer < 0 ? end : at[each.answer]));
    this.bands = new Index(trace.bands, from, until);
    this.roles = new Index(trace.roles, from, until);
    const points = [];
    for (let i = 0; i < trace.length; i++) if (POINTS.has(KINDS[trace.kind[i]]) && trace.isDrawn(i)) points.push(i);
    this.points = new Index(points, (i) => at[i], (i) => at[i]);
  }
}

const COLOURS = ["ink", "paper", "faint", "stripe", "soft", "request", "reply", "bad", "mark", "read", "read-edge", "write",
  "write-edge", "past", "future", "cut", "dead", "primary", "backup"];
const POINTS = new Set([...KINDS.filter((kind) => INFO[kind].sign), "log", "fail", "tap", "untap", "stop message"]);

export class Painter {
  constructor(canvas) {
    this.canvas = canvas;
    this.context = canvas.getContext("2d");
    this.width = this.height = this.total = 0;
    this.labels = 120;
    this.stamps = new Uint32Array(0);
    this.frame = 0;
    this.arrows = [];
    this.bars = [];
    this.dots = [];
    this.strips = [];
    this.labelled = [];
    /** The labels of the story's messages. */
    this.tags = [];
    /** What the last frame contained, for tests and benchmarks. */
    this.drawn = {arrows: 0, standing: 1, operations: 0, bands: 0, points: 0};
  }

  /** Reads the colours from the style sheet. */
  restyle() {
    const probe = document.createElement("span");  // the browser resolves light-dark() for an element only
    this.canvas.parentElement.append(probe);
    this.colours = Object.fromEntries(COLOURS.map((name) => {
      probe.style.color = `var(--${name})`;
      return [name, getComputedStyle(probe).color];
    }));
    probe.remove();
    this.patterns = null;
  }

  resize(width, height) {
    const ratio = globalThis.devicePixelRatio || 1;
    this.width = width;
    this.height = height;
    this.labels = width < 560 ? 74 : 128;
    this.canvas.width = Math.round(width * ratio);
    this.canvas.height = Math.round(height * ratio);
    this.ratio = ratio;
    this.patterns = null;
  }

  get room() {
    return Math.max(10, this.width - this.labels);
  }

  /** Sets the position of each visible lane. They shrink to fit into `room` pixels, if possible. */
  place(trace, room) {
    let y = AXIS;
    this.rows = trace.lanes.map(() => null);
    const shown = trace.drawnLanes;
    const place = (lane) => (lane.isHarness ? 2 : lane.isClient ? 1 : 0), ordered = shown.sort((a, b) => place(a) - place(b));
    const extra = (lane) => ROW * (lane.rows - 1), extras = ordered.reduce((sum, lane) => sum + extra(lane), 0);
    const share = Math.max(CLOSEST, Math.min(1, (room - AXIS - extras) / (LANE * ordered.length)));
    ordered.forEach((lane) => {
      const height = LANE * share + extra(lane);
      this.rows[lane.number] = {top: y, height, line: y + 32 * share, lane};
      y += height;
    });
    this.ordered = ordered;
    this.total = y;
  }

  // --- one picture --------------------------------------------------------------------------------------------------

  /** Draws a frame. `view` has `from` and `until` on the axis of `plan`, and `top`, the pixels scrolled down. */
  paint(plan, view, state) {
    const {context: c, colours} = this, {trace} = plan;
    if (!this.patterns) this.makePatterns();
    this.plan = plan;
    this.view = view;
    this.state = state;
    this.scale = this.room / (view.until - view.from);
    this.frame += 1;
    this.arrows.length = this.bars.length = this.dots.length = this.strips.length = this.labelled.length = this.tags.length = 0;
    c.setTransform(this.ratio, 0, 0, this.ratio, 0, 0);
    c.globalAlpha = 1;
    c.fillStyle = colours.paper;
    c.fillRect(0, 0, this.width, this.height);
    c.save();
    c.beginPath();
    c.rect(this.labels, AXIS, this.width - this.labels, this.height - AXIS);
    c.clip();
    this._stripes();
    this._grid();
    this._bands();
    this._lines();
    this._roles();
    this._arrows();
    this._operations();
    this._points();
    const texts = this.labelled.map((label) => this._label(...label)).filter(Boolean);
    const failed = trace.hasFailed ? trace.verdict : null;
    if (failed) this._failure(failed);
    this._moment();
    const labels = new Labels({left: this.labels, right: this.width, top: AXIS, bottom: this.height}, [...texts, ...this.bars]);
    this._story(labels);
    if (this.drawn.standing === 1 && this.arrows.length <= MOST_NAMES) this._methods(labels);
    this._culprit();
    c.restore();
    this._axis();
    this._names();
    if (failed) this._flag(failed);
  }

  x(place) {
    return this.labels + (place - this.view.from) * this.scale;
  }

  line(lane) {
    const row = this.rows[lane];
    return row ? row.line - this.view.top : null;
  }

  /** Returns the heights on the canvas of a lane's top, line and bottom. */
  extent(lane) {
    const {top, line, height} = this.rows[lane], scrolled = this.view.top;
    return {top: top - scrolled, line: line - scrolled, bottom: top + height - scrolled};
  }

  _isHidden(row) {
    const top = row.top - this.view.top;
    return top > this.height || top + row.height < AXIS;
  }

  _stripes() {
    const {context: c} = this;
    c.fillStyle = this.colours.stripe;
    this.ordered.forEach((lane, place) => {
      const row = this.rows[lane.number];
      if (place % 2 === 0) c.fillRect(this.labels, row.top - this.view.top, this.width, row.height);
    });
  }

  _grid() {
    const {context: c} = this;
    c.strokeStyle = this.colours.faint;
    c.lineWidth = 1;
    c.beginPath();
    for (const place of this._ticks()) {
      const x = Math.round(this.x(place)) + 0.5;
      c.moveTo(x, AXIS);
      c.lineTo(x, Math.min(this.height, this.total - this.view.top));
    }
    c.stroke();
  }

  _ticks() {
    const {from, until} = this.view, step = niceStep((until - from) / Math.max(2, this.room / 110));
    const ticks = [];
    for (let place = Math.ceil(from / step) * step; place <= until; place += step) ticks.push(place);
    this.step = step;
    return ticks;
  }

  _bands() {
    const {context: c, plan, colours, view} = this;
    const written = new Map();
    this.drawn.bands = 0;
    plan.bands.each(view.from, view.until, (band) => {
      const row = this.rows[band.lane];
      if (!row || this._isHidden(row)) return;
      const left = Math.max(this.labels, this.x(plan.from(band))), right = Math.min(this.width, this.x(plan.until(band)));
      if (right - left < 0.5) return;
      const y = row.top - view.top, strong = band.ofProcess && !row.lane.isClient;
      const height = strong ? row.height - 4 : STRIP;
      c.fillStyle = this.patterns[band.kind] ?? this.patterns.impaired;
      c.globalAlpha = strong ? 0.5 : 0.75;
      c.fillRect(left, y + 2, right - left, height);
      c.globalAlpha = 1;
      c.strokeStyle = band.ofProcess ? colours.dead : colours.cut;
      c.lineWidth = 1;
      c.strokeRect(left + 0.5, y + 2.5, right - left - 1, height - 1);
      this.strips.push({left, right, top: y + 2, bottom: y + 2 + height, band});
      this.drawn.bands += 1;
      if (row.lane.isClient && right - left < 60) return;
      const shift = written.get(band.lane) > left ? 12 : 0;
      this.labelled.push([`${BAND_SIGNS[band.kind]} ${band.text}`, left + 4, y + 12 + shift, right - left - 6, colours.ink]);
      written.set(band.lane, Math.min(right, left + band.text.length * LETTER));
    });
  }

  /** Draws text on a light background, shortened to fit but with its final number. Returns its box, or null. */
  _label(text, x, y, room, colour, font = SANS) {
    const {context: c} = this;
    c.font = font;
    const most = Math.floor(room / LETTER);
    if (most < 3) return null;
    const number = text.match(/ (\d+)$/)?.[1] ?? "";
    const shown = text.length > most ? `${text.slice(0, Math.max(0, most - 1 - number.length))}…${number}` : text;
    const width = Math.min(c.measureText(shown).width, room);
    c.fillStyle = this.colours.paper;
    c.globalAlpha = 0.82;
    c.fillRect(x - 2, y - 10, width + 4, 13);
    c.globalAlpha = 1;
    c.fillStyle = colour;
    c.fillText(shown, x, y, room);
    return {left: x, right: x + width, top: y - 9, bottom: y + 2};
  }

  _lines() {
    const {context: c, plan} = this, {trace} = plan;
    c.strokeStyle = this.colours.soft;
    c.lineWidth = 1.2;
    c.beginPath();
    for (const lane of this.ordered) {
      const row = this.rows[lane.number];
      if (this._isHidden(row)) continue;
      const y = row.line - this.view.top;
      c.moveTo(Math.max(this.labels, this.x(0)), y);
      c.lineTo(Math.min(this.width, this.x(trace.lengthOf(plan.logical))), y);
    }
    c.stroke();
  }

  /** Draws the roles: a thick line for a server that leads, a double one if it follows, with the role's name below. */
  _roles() {
    const {context: c, plan, colours, view} = this;
    plan.roles.each(view.from, view.until, (band) => {
      const row = this.rows[band.lane];
      if (!row || this._isHidden(row)) return;
      const left = Math.max(this.labels, this.x(plan.from(band))), right = Math.min(this.width, this.x(plan.until(band)));
      if (right - left < 1) return;
      const y = row.line - view.top, leads = band.role === "leads", drop = row.lane.isClient ? 20 : 15;
      c.fillStyle = colours.primary;
      if (left > this.labels) c.fillRect(left - 1, y, 2, drop + 2);
      if (leads || band.role === "follows") {
        c.strokeStyle = leads ? colours.primary : colours.backup;
        c.lineWidth = leads ? 6 : 1.6;
        c.beginPath();
        for (const offset of leads ? [0] : [-2, 2]) {
          c.moveTo(left, y + offset);
          c.lineTo(right, y + offset);
        }
        c.stroke();
      }
      const text = leads ? `★ ${band.text}` : band.text, font = leads ? `bold ${SANS}` : SANS;
      this.labelled.push([text, left + 4, y + drop, right - left - 6, leads ? colours.primary : colours.ink, font]);
      this.strips.push({left, right, top: y - 4, bottom: y + drop + 3, band});
    });
  }

  // --- messages -----------------------------------------------------------------------------------------------------

  _arrows() {
    const {plan, view} = this;
    const margin = STUB / this.scale, from = view.from - margin, until = view.until + margin;
    const roughly = plan.arrows.first(until) - plan.arrows.first(from);
    const pairs = Math.max(1, Math.min(this.ordered.length * (this.ordered.length - 1), 60));
    const grain = roughly > MOST_ARROWS ? Math.max(2, (pairs * this.room) / MOST_ARROWS) : 0;
    const columns = grain ? Math.ceil(this.room / grain) + 2 : 0, lanes = plan.trace.lanes.length;
    if (this.stamps.length < lanes * lanes * columns) this.stamps = new Uint32Array(lanes * lanes * columns);
    const batches = new Map();
    let seen = 0;
    plan.arrows.each(from, until, (arrow) => {
      const fromRow = this.rows[arrow.from], toRow = this.rows[arrow.to];
      if (!fromRow || !toRow || (this._isHidden(fromRow) && this._isHidden(toRow))) return;
      seen += 1;
      const importance = this._importance(arrow);
      const x = this.x(plan.at[arrow.first]);
      if (grain && !arrow.call.isTold && importance !== "past" && importance !== "future" && importance !== "culprit") {
        const column = Math.max(0, Math.floor((x - this.labels) / grain) + 1);
        const cell = (arrow.from * lanes + arrow.to) * columns + Math.min(column, columns - 1);
        const stamp = this.frame * 2 + (arrow.state === OK ? 0 : 1);
        if (this.stamps[cell] >= stamp) return;
        this.stamps[cell] = stamp;
      }
      const drawn = this._geometry(arrow, x, fromRow, toRow);
      this.arrows.push(drawn);
      const key = `${importance} ${arrow.state} ${arrow.forward ? 1 : 0}`;
      const batch = batches.get(key);
      if (batch) batch.push(drawn);
      else batches.set(key, [drawn]);
    });
    this.drawn.arrows = this.arrows.length;
    this.drawn.standing = this.arrows.length ? seen / this.arrows.length : 1;
    for (const importance of ["dim", "aside", "plain", "told", "past", "future", "culprit"]) {
      for (const [key, batch] of batches) if (key.startsWith(importance)) this._batch(batch, importance, grain > 0 && importance !== "told");
    }
  }

  /** Returns how an arrow is highlighted, given the selection, the filters, the failure and the story. */
  _importance({first, last, call}) {
    const {cone, matches, culprit} = this.state;
    if (cone) {
      const mark = last >= 0 ? Math.max(cone[first] && cone[last] ? cone[last] : 0, cone[last] === 3 ? 3 : 0) : cone[first];
      if (!mark && !(cone[first] === 3)) return "dim";
      return cone[first] === 1 || (mark === 1) ? "past" : "future";
    }
    if (matches) return matches[first] || (last >= 0 && matches[last]) ? "plain" : "dim";
    if (culprit?.call === call) return "culprit";
    return call.isTold ? "told" : this.plan.hasStory ? "aside" : "plain";
  }

  _geometry(arrow, x0, fromRow, toRow) {
    const {at} = this.plan, down = toRow.line > fromRow.line ? 1 : -1;
    const y0 = fromRow.line - this.view.top + down * (fromRow.lane.isClient ? BAR / 2 : 3);
    const yEnd = toRow.line - this.view.top - down * (toRow.lane.isClient ? BAR / 2 : 3);
    const ends = arrow.last >= 0 ? this.x(at[arrow.last]) : x0 + STUB;
    if (arrow.state === OK || (arrow.state === FAILED && arrow.last >= 0)) return {arrow, x0, y0, x1: ends, y1: yEnd};
    if (arrow.state === FAILED && arrow.forward) return {arrow, x0, y0, x1: x0 + REFUSED / 2, y1: y0 + down * REFUSED};
    // The message did not arrive, or not yet: stop about halfway.
    const reach = arrow.state === LOST ? 0.55 : 0.4;
    return {arrow, x0, y0, x1: Math.max(x0 + (arrow.state === LOST ? 8 : 12), Math.min(ends, x0 + 60)), y1: y0 + (yEnd - y0) * reach};
  }

  _batch(batch, importance, dense) {
    const {context: c, colours} = this, {state, forward} = batch[0].arrow;
    const colour = importance === "past" || importance === "future" ? colours[importance]
      : importance === "culprit" ? colours.mark
        : state === LOST || state === FAILED ? colours.bad : forward ? colours.request : colours.reply;
    c.globalAlpha = importance === "dim" ? 0.13 : importance === "aside" ? (this.arrows.length > MOST_NAMES && state === OK ? 0.2 : 0.45)
      : dense && importance === "plain" ? 0.4 : 1;
    c.strokeStyle = c.fillStyle = colour;
    c.lineWidth = importance === "culprit" ? 3 : ["plain", "aside", "dim"].includes(importance) ? (dense ? 1 : 1.2) : 2;
    c.setLineDash(dense ? [] : state === FAILED ? [6, 4] : state === PENDING ? [1.5, 4] : []);
    for (let begin = 0; begin < batch.length; begin += PATH) {
      c.beginPath();
      for (const {x0, y0, x1, y1} of batch.slice(begin, begin + PATH)) {
        c.moveTo(x0, y0);
        c.lineTo(x1, y1);
      }
      c.stroke();
    }
    c.setLineDash([]);
    if (!dense) this._heads(batch, state, forward);
    c.globalAlpha = 1;
  }

  _heads(batch, state, forward) {
    const {context: c} = this;
    c.beginPath();
    for (const {arrow, x0, y0, x1, y1} of batch) {
      if (state === LOST) {
        c.moveTo(x1 - CROSS, y1 - CROSS);
        c.lineTo(x1 + CROSS, y1 + CROSS);
        c.moveTo(x1 + CROSS, y1 - CROSS);
        c.lineTo(x1 - CROSS, y1 + CROSS);
      } else if (arrow.last < 0) {
        c.moveTo(x1 + 3, y1);
        c.arc(x1, y1, 3, 0, 7);
      } else {
        const length = Math.hypot(x1 - x0, y1 - y0) || 1, ux = (x1 - x0) / length, uy = (y1 - y0) / length;
        const bx = x1 - ux * HEAD, by = y1 - uy * HEAD;
        c.moveTo(bx - uy * HEAD * 0.5, by + ux * HEAD * 0.5);
        c.lineTo(x1, y1);
        c.lineTo(bx + uy * HEAD * 0.5, by - ux * HEAD * 0.5);
      }
    }
    if (state === OK && forward) c.fill();
    else {
      c.lineWidth = state === LOST ? 2.2 : 1.5;
      c.stroke();
    }
  }

  /** Labels one arrow of each line of the story with its letter, and with its method if there is room. The last come first. */
  _story(labels) {
    const {context: c} = this, {trace} = this.plan;
    const inStory = this.arrows.filter(({arrow}) => arrow.call.isTold).sort((one, other) => one.arrow.state - other.arrow.state);
    for (const {letter, calls, src} of trace.story.lines.toReversed()) {
      const arrows = inStory.filter(({arrow}) => calls.includes(arrow.call) && (src ? trace.lanes[arrow.from].name === src : arrow.forward));
      [true, false].some((isNamed) => arrows.some((drawn) => {
        const {arrow} = drawn, text = isNamed ? `${arrow.forward ? "" : "reply to "}${arrow.call.method}` : "";
        const box = labels.place(drawn, this.extent(arrow.from), LABEL_HEIGHT + (text ? text.length * CHARACTER + 6 : 0), true);
        return box && this.tags.push({...box, letter, text, arrow});
      }));
    }
    c.strokeStyle = this.colours.ink;
    c.lineWidth = 1;
    strokes(c, this.tags.map(({left, right, top, x, y}) => [x, y, x < left ? left : right, top + LABEL_HEIGHT / 2]));
    for (const tag of this.tags) this._tag(tag);
  }

  _tag({left, right, top, letter, text, arrow}) {
    const {context: c, colours} = this;
    c.globalAlpha = this._importance(arrow) === "dim" ? 0.4 : 1;
    c.strokeStyle = colours.ink;
    c.lineWidth = 1;
    c.fillStyle = colours.paper;
    c.fillRect(left, top, right - left, LABEL_HEIGHT);
    c.strokeRect(left, top, right - left, LABEL_HEIGHT);
    c.fillStyle = colours.ink;
    c.fillRect(left, top, LABEL_HEIGHT, LABEL_HEIGHT);
    c.font = MONO;
    c.fillText(text, left + LABEL_HEIGHT + 3, top + 11.5);
    c.fillStyle = colours.paper;
    c.font = `bold ${MONO}`;
    c.fillText(letter, left + 4, top + 11.5);
    c.globalAlpha = 1;
  }

  /** Labels the other requests with their methods, where there is room. The request with the wrong answer comes first. */
  _methods(labels) {
    const {context: c, colours} = this;
    c.font = MONO;
    const first = (each) => Number(this._importance(each.arrow) !== "culprit");
    for (const drawn of this.arrows.toSorted((one, other) => first(one) - first(other))) {
      const {arrow, y0, y1} = drawn, importance = this._importance(arrow);
      if (!arrow.forward || arrow.call.isTold || Math.abs(y1 - y0) < 26 || importance === "dim") continue;
      const box = labels.place(drawn, this.extent(arrow.from), (arrow.call.method.length + 2) * CHARACTER, false);
      if (!box) continue;
      const x = box.left, y = box.top + 11;
      c.lineWidth = 3;
      c.strokeStyle = colours.paper;
      c.strokeText(arrow.call.method, x, y);
      c.fillStyle = importance === "aside" ? colours.soft : colours.ink;
      c.fillText(arrow.call.method, x, y);
    }
  }

  // --- operations, points, failure ----------------------------------------------------------------------------------

  _operations() {
    const {context: c, plan, colours, view, state} = this, places = new Map();
    (plan.trace.verdict?.proof ?? []).forEach((id, place) => places.set(id, place + 1));
    c.font = MONO;
    const last = new Float64Array(plan.trace.lanes.length * 8).fill(-Infinity);
    this.drawn.operations = 0;
    plan.operations.each(view.from, view.until, (operation) => {
      const row = this.rows[operation.lane];
      if (!row || this._isHidden(row)) return;
      const isMarked = places.has(operation.id) || state.culprit?.operation === operation;
      const x0 = this.x(plan.at[operation.call]), x1 = this.x(operation.answer < 0 ? plan.length : plan.at[operation.answer]);
      const slot = operation.lane * 8 + (operation.row & 7);
      if (x1 - x0 < SLIM && x1 - last[slot] < 3 && !isMarked) return;
      last[slot] = Math.max(last[slot], x1);
      const y = row.line - view.top - BAR / 2 + ROW * operation.row, left = Math.max(this.labels - 4, x0);
      const width = Math.max(2, Math.min(this.width + 4, x1) - left), reads = operation.method === "get" || (operation.reads && !operation.writes);
      const isDim = (state.cone && !state.cone[operation.call] && !(operation.answer >= 0 && state.cone[operation.answer]))
        || (state.matches && !state.matches[operation.call] && !(operation.answer >= 0 && state.matches[operation.answer]));
      c.globalAlpha = isDim ? 0.25 : 1;
      c.fillStyle = reads ? colours.read : colours.write;
      c.strokeStyle = isMarked ? colours.mark : reads ? colours["read-edge"] : colours["write-edge"];
      if (width < SLIM && !isMarked) {  // no room for an edge
        c.fillStyle = c.strokeStyle;
        c.fillRect(left, reads ? y + 2 : y, width, reads ? BAR - 4 : BAR);
      } else {
        c.lineWidth = isMarked ? 3.5 : 1.2;
        c.setLineDash(operation.answer < 0 ? [5, 4] : []);
        c.beginPath();
        if (reads) c.roundRect(left, y, width, BAR, 5);
        else c.rect(left, y, width, BAR);
        c.fill();
        c.stroke();
        c.setLineDash([]);
      }
      const indent = isMarked ? 22 : 5, letters = Math.floor((width - indent - 3) / CHARACTER);
      c.fillStyle = colours.ink;
      if (letters >= 2) c.fillText(shortened(barText(operation), letters), left + indent, y + 13.5);
      if (isMarked) this._badge(left + 12, y + BAR / 2, places.get(operation.id) ?? "!");
      c.globalAlpha = 1;
      this.bars.push({left, right: left + width, top: y, bottom: y + BAR, operation});
      this.drawn.operations += 1;
    });
  }

  _badge(x, y, text) {
    const {context: c, colours} = this;
    c.fillStyle = colours.mark;
    c.beginPath();
    c.arc(x, y, 8, 0, 7);
    c.fill();
    c.fillStyle = colours.paper;
    c.font = `bold ${SANS}`;
    c.textAlign = "center";
    c.fillText(String(text), x, y + 4);
    c.textAlign = "start";
    c.font = MONO;
  }

  _points() {
    const {context: c, plan, colours, view, state} = this, {trace} = plan;
    const last = new Map();
    this.drawn.points = 0;
    plan.points.each(view.from, view.until, (event) => {
      const kind = KINDS[trace.kind[event]], lane = trace.lane[event] >= 0 ? trace.lane[event] : trace.dst[event];
      const row = this.rows[lane], x = this.x(plan.at[event]);
      if (!row || this._isHidden(row)) return;
      const {sign} = INFO[kind], isDeath = INFO[kind].state === "dead";
      if (!sign) {
        if (x - (last.get(lane) ?? -9) < 5) return;
        last.set(lane, x);
      }
      const y = row.line - view.top;
      const dim = (state.cone && !state.cone[event]) || (state.matches && !state.matches[event]);
      c.globalAlpha = dim ? 0.2 : 1;
      c.fillStyle = c.strokeStyle = kind === "fail" || isDeath ? colours.bad : colours.ink;
      if (sign) {
        c.font = isDeath ? "bold 17px system-ui, sans-serif" : SANS;
        c.textAlign = "center";
        c.fillText(sign, x, y + (isDeath ? 6 : 4));
        c.textAlign = "start";
      } else if (kind === "fail") {
        c.lineWidth = 1.6;
        c.beginPath();
        c.moveTo(x, y - 6);
        c.lineTo(x, y + 6);
        c.stroke();
      } else {  // a line of a log: a small flag
        c.beginPath();
        c.moveTo(x, y);
        c.lineTo(x - 3.5, y + 8);
        c.lineTo(x + 3.5, y + 8);
        c.fill();
      }
      c.globalAlpha = 1;
      this.dots.push({x, y: kind === "log" ? y + 5 : y, event});
      this.drawn.points += 1;
    });
    if (state.selected >= 0) this._ring(state.selected, colours.mark);
    if (state.hovered >= 0 && state.hovered !== state.selected) this._ring(state.hovered, colours.soft);
  }

  _ring(event, colour) {
    const {context: c, plan} = this, {trace} = plan;
    const lane = trace.lane[event] >= 0 ? trace.lane[event] : trace.src[event];
    const row = this.rows[lane];
    if (!row) return;
    c.strokeStyle = colour;
    c.lineWidth = 2.5;
    c.beginPath();
    c.arc(this.x(plan.at[event]), row.line - this.view.top, 8, 0, 7);
    c.stroke();
  }

  /** Draws a ring around the event on which the test failed. */
  _culprit() {
    const {culprit} = this.state, row = this.rows[culprit?.lane];
    if (!row || culprit.event < 0 || this.state.cone || this._isHidden(row)) return;
    const {context: c} = this, x = this.x(this.plan.at[culprit.event]);
    if (x < this.labels - 2 || x > this.width + 2) return;
    c.strokeStyle = this.colours.mark;
    c.lineWidth = 2.5;
    c.beginPath();
    c.arc(x, row.line - this.view.top, 7, 0, 7);
    c.stroke();
  }

  /** Draws a line at the moment that the state table shows, if the reader has moved it. */
  _moment() {
    if (this.state.moment < 0) return;
    const {context: c} = this, x = this.x(this.plan.at[this.state.moment]);
    c.strokeStyle = this.colours.ink;
    c.lineWidth = 1;
    strokes(c, [[x, AXIS, x, this.height], [x - 5, AXIS, x, AXIS + 7], [x + 5, AXIS, x, AXIS + 7]]);
  }

  _failure({event}) {
    const {context: c} = this, x = this.x(this.plan.at[event]);
    c.strokeStyle = this.colours.mark;
    c.lineWidth = 2;
    c.setLineDash([8, 4]);
    c.beginPath();
    c.moveTo(x - 1, AXIS);
    c.lineTo(x - 1, this.height);
    c.stroke();
    c.setLineDash([]);
  }

  _flag({event, status}) {
    const {context: c, colours} = this, x = this.x(this.plan.at[event]);
    if (x < this.labels) return;
    const later = x > this.width + 1 ? ` at ${this.plan.trace.t[event].toFixed(2)} s →` : "";
    c.font = `bold ${SANS}`;
    const text = `✗ ${status === "inconclusive" ? "inconclusive" : "the test fails"}${later}`, width = c.measureText(text).width + 12;
    const left = Math.min(x - 1, this.width - width);
    c.fillStyle = colours.mark;
    c.fillRect(left, 4, width, 19);
    c.fillStyle = colours.paper;
    c.fillText(text, left + 6, 17);
  }

  // --- around -------------------------------------------------------------------------------------------------------

  _axis() {
    const {context: c, colours} = this;
    c.fillStyle = colours.paper;
    c.fillRect(0, 0, this.width, AXIS);
    c.strokeStyle = colours.soft;
    c.lineWidth = 1;
    c.beginPath();
    c.moveTo(0, AXIS - 0.5);
    c.lineTo(this.width, AXIS - 0.5);
    c.stroke();
    c.font = SANS;
    c.fillStyle = colours.ink;
    for (const place of this._ticks()) {
      const x = this.x(place);
      if (x < this.labels - 1) continue;
      c.fillText(this.plan.logical ? String(Math.round(place)) : `${decimals(place, this.step)} s`, x + 4, 18);
      c.fillRect(Math.round(x), 20, 1, 8);
    }
  }

  _names() {
    const {context: c, colours} = this;
    c.fillStyle = colours.paper;
    c.fillRect(0, 0, this.labels, this.height);
    c.strokeStyle = colours.soft;
    c.beginPath();
    c.moveTo(this.labels - 0.5, 0);
    c.lineTo(this.labels - 0.5, this.height);
    c.stroke();
    c.save();
    c.beginPath();
    c.rect(0, AXIS, this.labels - 1, this.height);
    c.clip();
    for (const lane of this.ordered) {
      const row = this.rows[lane.number], y = row.line - this.view.top;
      if (this._isHidden(row)) continue;
      c.fillStyle = this.ordered.indexOf(lane) % 2 === 0 ? colours.stripe : colours.paper;
      c.fillRect(0, row.top - this.view.top, this.labels, row.height);
      c.fillStyle = colours.ink;
      c.font = "bold 13px system-ui, sans-serif";
      c.fillText(lane.name, 8, y + 2);
      c.font = SANS;
      c.fillStyle = colours.soft;
      c.fillText(lane.role || (lane.isClient ? "client" : lane.isHarness ? "the test" : ""), 8, y + 15);
    }
    c.restore();
    c.font = SANS;
    c.fillStyle = colours.soft;
    c.fillText(this.plan.logical ? "logical time" : "time", 8, 18);
  }

  /** Finds the event at this point of the canvas. Returns `{event, text}`, or null. */
  hit(x, y) {
    if (!this.plan || x < this.labels || y < AXIS) return null;
    const {trace} = this.plan, inside = (box) => x >= box.left - 2 && x <= box.right + 2 && y >= box.top && y <= box.bottom;
    const tag = this.tags.find(inside);
    if (tag) return {event: tag.arrow.first, text: `${trace.lanes[tag.arrow.from].name} ${trace.describe(tag.arrow.first)}`};
    const dot = this.dots.find((each) => Math.abs(each.x - x) < 6 && Math.abs(each.y - y) < 7);
    if (dot) return {event: dot.event, text: `${trace.lanes[trace.lane[dot.event]]?.name ?? ""} ${trace.describe(dot.event)}`};
    const bar = this.bars.find(inside);
    if (bar) {
      const {operation} = bar;
      return {event: operation.answer >= 0 ? operation.answer : operation.call, text: operationText(operation, operation.answer >= 0)};
    }
    let best = null, nearest = GRIP;
    for (const each of this.arrows) {
      const distance = toSegment(x, y, each);
      if (distance < nearest) [best, nearest] = [each, distance];
    }
    if (best) {
      const {arrow} = best;
      const event = arrow.last >= 0 && Math.hypot(x - best.x1, y - best.y1) < Math.hypot(x - best.x0, y - best.y0) ? arrow.last : arrow.first;
      return {event, text: arrowText(trace, arrow)};
    }
    const strip = this.strips.find(inside);
    return strip ? {event: strip.band.first, text: `${trace.lanes[strip.band.lane].name}: ${strip.band.text}`} : null;
  }

  /** Returns the lane at this height, or null. */
  laneAt(y) {
    return this.ordered?.find((lane) => {
      const top = this.rows[lane.number].top - this.view.top;
      return y >= top && y < top + this.rows[lane.number].height;
    }) ?? null;
  }

  // --- patterns: bands can be told apart without colour -------------------------------------------------------------

  makePatterns() {
    const {colours} = this;
    this.patterns = {
      dead: this._pattern(colours.dead, 7, (c) => strokes(c, [[0, 7, 7, 0], [-1, 1, 1, -1], [6, 8, 8, 6]]), 0.55, 1.4),
      impaired: this._pattern(colours.dead, 8, (c) => strokes(c, [[2, 0, 2, 8]]), 0.6, 2),
      cut: this._pattern(colours.cut, 9, (c) => strokes(c, [[0, 0, 9, 9], [-1, 8, 1, 10], [8, -1, 10, 1]]), 0.5, 1.3),
      deaf: this._pattern(colours.cut, 9, (c) => strokes(c, [[0, 0, 9, 9], [9, 0, 0, 9]]), 0.45, 1.1),
      held: this._pattern(colours.cut, 6, (c) => c.fillRect(2, 2, 2, 2), 0.8, 1),
    };
  }

  _pattern(colour, size, draw, alpha, width) {
    const tile = document.createElement("canvas");
    tile.width = tile.height = Math.round(size * this.ratio);
    const c = tile.getContext("2d");
    c.scale(tile.width / size, tile.height / size);
    c.globalAlpha = 0.1;
    c.fillStyle = c.strokeStyle = colour;
    c.fillRect(0, 0, size, size);
    c.globalAlpha = alpha;
    c.lineWidth = width;
    draw(c);
    const pattern = this.context.createPattern(tile, "repeat");
    pattern.setTransform(new DOMMatrix().scale(size / tile.width));
    return pattern;
  }
}

const BAND_SIGNS = {...STATE_SIGNS, cut: "✂", deaf: "∅", held: "⋯"};

/** Draws the overview of the run: the number of events over time, the faults, and the visible part. */
export function paintOverview(canvas, painter, plan, view) {
  const ratio = painter.ratio, width = canvas.clientWidth, height = canvas.clientHeight, {colours} = painter;
  canvas.width = Math.round(width * ratio);
  canvas.height = Math.round(height * ratio);
  const c = canvas.getContext("2d"), {trace} = plan;
  c.scale(ratio, ratio);
  c.fillStyle = colours.stripe;
  c.fillRect(0, 0, width, height);
  const x = (place) => (place / plan.length) * width;
  c.fillStyle = colours.cut;
  c.globalAlpha = 0.3;
  for (const band of trace.bands) {
    if (band.kind === "held") continue;
    c.fillRect(x(plan.from(band)), height - 5, Math.max(1, x(plan.until(band)) - x(plan.from(band))), 5);
  }
  c.globalAlpha = 1;
  if (plan.counts?.length !== Math.ceil(width)) plan.counts = counted(plan, Math.ceil(width));
  const most = plan.counts.reduce((one, other) => Math.max(one, other), 1);
  c.fillStyle = colours.request;
  plan.counts.forEach((count, column) => {
    const tall = Math.sqrt(count / most) * (height - 8);
    c.fillRect(column, height - 6 - tall, 1, tall);
  });
  if (trace.hasFailed) {
    c.fillStyle = colours.mark;
    c.fillRect(Math.min(width - 2, x(plan.at[trace.verdict.event])), 0, 2, height);
  }
  const left = x(view.from), right = x(view.until);
  c.fillStyle = colours.ink;
  c.globalAlpha = 0.14;
  c.fillRect(0, 0, left, height);
  c.fillRect(right, 0, width - right, height);
  c.globalAlpha = 1;
  c.strokeStyle = colours.ink;
  c.lineWidth = 1.5;
  c.strokeRect(left + 0.75, 0.75, Math.max(4, right - left - 1.5), height - 1.5);
}

function counted(plan, columns) {
  const counts = new Float64Array(columns), share = columns / plan.length;
  for (const place of plan.at) counts[Math.min(columns - 1, Math.floor(place * share))] += 1;
  return counts;
}

/** Explains in one or two sentences which server gave the wrong answer, and in which state. */
export function culpritText(trace, {event, call, lane, states}) {
  const when = `at ${trace.t[event].toFixed(3)} s (in the ring)`;
  if (!call) return `${trace.lanes[lane].name} exited unexpectedly ${when}.`;
  const name = trace.lanes[call.to].name, verb = call.replied >= 0 ? "gave the answer" : "got the request";
  const broken = states.filter((band) => band.kind === "cut" || band.kind === "deaf" || (band.ofProcess && band.kind !== "dead"));
  const sentences = [`${name} ${verb} ${when}.`];
  if (broken.length) sentences.push(`It ${broken.map((band) => band.text).join(", and ")}.`);
  // A lab's table words its labels freely, so a label cannot continue a sentence.
  const labelled = states.find((band) => band.role);
  if (labelled) sentences.push(`Its state at that time: ${labelled.text}.`);
  return sentences.join(" ");
}

export function arrowText(trace, arrow) {
  const {call, forward, state} = arrow, from = trace.lanes[arrow.from].name, to = trace.lanes[arrow.to].name;
  const how = state === LOST ? ", lost" : state === FAILED ? ", failed" : state === PENDING ? ", arrival not recorded" : "";
  return `${forward ? call.method : `reply to ${call.method}`}: ${from} → ${to}${how}`;
}

function barText(operation) {
  const {method, value, expected, result, answer} = operation;
  if (method === "txn" || method === "swap") return operationText(operation, answer >= 0);
  if (method === "get") return answer < 0 ? "get ?" : `get → ${result ?? "?"}`;
  if (method === "cas") return `cas ${expected}→${value} ${result ?? "?"}`;
  return `${method} ${value ?? ""}`;
}

/** Shortens a text in the middle, because Appends change the end. */
function shortened(text, letters) {
  if (text.length <= letters) return text;
  const head = text.slice(0, text.indexOf(" ") + 1);
  return head.length + 2 > letters ? text.slice(0, letters) : `${head}…${text.slice(text.length - (letters - head.length - 1))}`;
}

function strokes(c, lines) {
  c.beginPath();
  for (const [x0, y0, x1, y1] of lines) {
    c.moveTo(x0, y0);
    c.lineTo(x1, y1);
  }
  c.stroke();
}

function niceStep(rough) {
  const power = 10 ** Math.floor(Math.log10(rough)), share = rough / power;
  return (share <= 1 ? 1 : share <= 2 ? 2 : share <= 5 ? 5 : 10) * power;
}

/** Formats a time with as many decimals as the axis needs. */
export function decimals(place, step) {
  return place.toFixed(Math.max(0, Math.min(6, -Math.floor(Math.log10(step) + 1e-9))));
}

function toSegment(x, y, {x0, y0, x1, y1}) {
  const dx = x1 - x0, dy = y1 - y0, squared = dx * dx + dy * dy;
  const share = squared ? Math.max(0, Math.min(1, ((x - x0) * dx + (y - y0) * dy) / squared)) : 0;
  return Math.hypot(x - x0 - share * dx, y - y0 - share * dy);
}
