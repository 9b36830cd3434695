/**
 * Turns a trace into what a picture needs: lanes, arrows, operations and bands.
 *
 * Events are those of labs/traces/events.py. They are added one by one, so a live view can show a trace that grows.
 * Each has two positions: physical time in seconds, and logical time (a Lamport clock: one more than the latest event
 * that it depends on). Nothing here draws or touches the page.
 */

import {INFO} from "./kinds.js";  // made from the table in labs/traces/kinds.py

/** The kinds and subkinds of events. Here, an event's subkind takes the place of its kind. */
export const KINDS = Object.keys(INFO);
const CODE = Object.fromEntries(KINDS.map((kind, code) => [kind, code]));

/** The filters and the list group the kinds by their category. */
export const groupOf = (kind) => INFO[kind].category;
export const GROUPS = Object.groupBy(KINDS, groupOf);

/** How a message ended. */
export const OK = 0;
export const LOST = 1;
export const FAILED = 2;
export const PENDING = 3;

const AT_DESTINATION = new Set([CODE.arrive, CODE.reply]);
const NOWHERE = new Set([...KINDS.filter((kind) => ["link", "run"].includes(INFO[kind].about)), "lose request", "lose reply"]
  .map((kind) => CODE[kind]));
/** The faults of links that get a band. Taps often last a whole run, so they get only a mark. */
const LINK_FAULTS = KINDS.filter((kind) => INFO[kind].about === "link" && INFO[kind].state && kind !== "tap");

/** A verdict within this many seconds of the failure counts as the same moment. */
const AT_ONCE = 0.05;
/** The caller's name in calls that the test itself makes to a server (labs/traces/events.py). */
export const HARNESS = "the harness";
/** Links that are cut within this many seconds count as one partition. */
const ONE_CHANGE = 0.002;
/** Most names that a band lists. If there are more, it ends with "and 3 more". */
const NAMED = 3;
const LOGGED_ROLES = {primary: "leads", leader: "leads", backup: "follows"};
/** Packed times are rounded to this many seconds. */
const ROUNDING = 1e-6;
/** The names of the rows of a story. */
const LETTERS = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

export class Trace {
  constructor(header = {}) {
    this.header = header;
    /** The fields of each event, by its number. `lane` is where it happened, or -1 if at no process. */
    this.t = [];
    this.logical = [];
    this.kind = [];
    this.lane = [];
    this.src = [];
    this.dst = [];
    this.call = [];
    this.operation = [];
    this.method = [];
    this.body = [];
    this.text = [];
    this.texts = [];
    /** Each request and reply in words, with the names of its fields. Empty if they are not known. */
    this.said = [];
    /** Whether an event belongs to the layer below the lab, and whether the picture leaves out this layer. */
    this.below = [];
    this.folded = true;
    /** Whether the picture shows all calls of the test itself, or only those of the story. */
    this.showsHarness = false;
    /** The lines of the story, and the time at which they end. */
    this.story = {lines: [], end: Infinity, values: []};

    this.lanes = [];
    this.laneOf = new Map();
    this.calls = [];
    this.callOf = new Map();
    /** Messages, drawn as arrows from event `first` to event `last`, which is -1 if no end was recorded. */
    this.arrows = [];
    this.operations = [];
    this.operationOf = new Map();
    this.bands = [];
    this.roles = [];
    this.verdict = null;
    this.end = 0;
    this.logicalEnd = 0;
    this.methods = new Map();
    this.keys = new Map();
    this._links = new Map();
    this._tableKnowsLeaders = false;
  }

  get length() {
    return this.t.length;
  }

  get hasFailed() {
    return this.verdict !== null && this.verdict.status !== "passed";
  }

  /** The last event up to the failure, or the last of all. A verdict that follows at once has the servers' last answers. */
  get failure() {
    return this.end - this.story.end < AT_ONCE ? this.length - 1 : this.upTo(this.story.end);
  }

  /**
   * Adds events: an array of them, or the columns that labs/report/columnar_trace.py makes.
   * `roles` come from the lab's state table: `[index into these events, server, kind, text]`.
   */
  append(events, roles = []) {
    const first = this.length, rolesAt = Map.groupBy(roles, ([index]) => first + index);
    this._tableKnowsLeaders ||= roles.some(([, , kind]) => kind);
    const add = (event) => {
      const number = this.length;
      this._add(event);
      for (const [, name, kind, text] of rolesAt.get(number) ?? []) {
        if (this.laneOf.has(name)) this._role(this.lanes[this.laneOf.get(name)], number, {shown: {kind, text}});
      }
    };
    if (Array.isArray(events)) events.forEach(add);
    else eachOf(events, add);
    this._open();
  }

  /**
   * Sets the story. Each line with messages gets a letter. Of repeated calls, the first and the last stand for all.
   * A line's `moment` is the event at which the state table shows it.
   */
  setStory({lines, end, crash, values = []}) {
    let lettered = 0;
    this.story = {end, crash, values, lines: lines.map((line) => {
      const all = line.calls.map((id) => this.callOf.get(id)).filter(Boolean).sort((one, other) => one.number - other.number);
      const links = [...Map.groupBy(all, (call) => `${call.from} ${call.to}`).values()];
      const calls = links.flatMap((same) => [same[0], same.at(-1)]), event = line.event >= 0 ? line.event : this.upTo(line.t);
      for (const call of calls) call.isTold = true;
      const last = line.fate === "held" ? event : Math.max(event, ...links.map(([first]) => lastEvent(first)));
      return {...line, event, calls, last, letter: calls.length ? LETTERS[lettered++ % LETTERS.length] : ""};
    })};
    // A reply can come after later lines. The table must not show their effects yet.
    this.story.lines.forEach((line, place, all) => {
      const next = all[place + 1]?.event ?? Infinity;
      line.moment = line.kind === "failure" ? this.failure : Math.max(line.event, Math.min(line.last, next - 1));
    });
    this._open();
  }

  isFolded(event) {
    return this.folded && this.below[event] && !this.calls[this.call[event]]?.isTold;
  }

  /** Whether an event is left out because it belongs to one of the test's own calls. */
  isHidden(event) {
    return !this.showsHarness && this.lanes[this.src[event]]?.isHarness && !this.calls[this.call[event]]?.isTold;
  }

  isDrawn(event) {
    return !this.isFolded(event) && !this.isHidden(event);
  }

  get drawnLanes() {
    const isTold = (lane) => this.story.lines.some(({calls}) => calls.some((call) => call.from === lane.number));
    return this.lanes.filter((lane) => !lane.isHarness || this.showsHarness || isTold(lane));
  }

  /** Returns an event's position on the axis. */
  at(event, logical) {
    return logical ? this.logical[event] : this.t[event];
  }

  lengthOf(logical) {
    return logical ? this.logicalEnd : this.end;
  }

  // --- building -----------------------------------------------------------------------------------------------------

  _add({t, kind, subkind, data, src = "", dst = "", id = 0, method = "", body = null, text = "", said = "", below = false}) {
    const number = this.t.length, code = CODE[subkind ?? kind] ?? CODE.note;
    if (data?.link) [src, dst] = data.link;
    const from = src ? this._lane(src) : -1, to = dst ? this._lane(dst) : -1;
    const lane = NOWHERE.has(code) ? -1 : AT_DESTINATION.has(code) ? to : from;
    this.t.push(t);
    this.kind.push(code);
    this.src.push(from);
    this.dst.push(to);
    this.lane.push(lane);
    this.method.push(method);
    this.body.push(kind === "start" ? null : body);  // the shapes of the messages are not for people
    this.said.push(said);
    this.below.push(below);
    this.text.push(text);
    this.call.push(-1);
    this.operation.push(-1);
    if (t > this.end) this.end = t;
    const cause = this._cause(number, KINDS[code], id);
    this.logical.push(this._tick(lane, cause, code));
    if (method) this.methods.set(method, (this.methods.get(method) ?? 0) + (code === CODE.request || code === CODE.call));
    this._tell(number, KINDS[code], from, to);
  }

  /** Sets an event's logical time: one more than the previous event of its lane and the event that caused it. */
  _tick(lane, cause, code) {
    const before = cause >= 0 ? this.logical[cause] : 0;
    if (lane < 0) return NOWHERE.has(code) && cause >= 0 ? before + 0.5 : this.logicalEnd;
    const now = Math.max(this.lanes[lane].clock, before) + 1;
    this.lanes[lane].clock = now;
    if (now > this.logicalEnd) this.logicalEnd = now;
    return now;
  }

  _lane(name) {
    const known = this.laneOf.get(name);
    if (known !== undefined) return known;
    const number = this.lanes.length;
    this.lanes.push({
      name, number, isClient: false, isHarness: name === HARNESS, role: "", clock: 0, events: 0, rows: 1, starts: false,
      states: new Map(), links: null, roleBand: null, shown: null, logged: null, busy: [],
    });
    this.laneOf.set(name, number);
    return number;
  }

  /** Adds the event to its call or operation. Returns the number of the event that caused it, or -1. */
  _cause(number, kind, id) {
    if (kind === "call" || kind === "answer") return this._operation(number, kind, id);
    if (groupOf(kind) !== "message") return -1;
    if (kind === "request") return this._request(number, id);
    const call = this.callOf.get(id);
    if (call === undefined) return -1;
    this.call[number] = call.number;
    if (!this.method[number]) this.method[number] = call.method;
    const {asked, answered} = call;
    switch (kind) {
      case "arrive":
        if (call.arrived >= 0) this._arrow(call, true, call.request, OK, number);
        else Object.assign(asked, {last: number, state: call.failed >= 0 ? FAILED : OK});
        call.arrived = number;
        return call.request;
      case "reply":
        if (call.replied < 0) call.answered = this._arrow(call, false, number, PENDING);
        call.replied = number;
        return -1;
      case "return":
        call.returned = number;
        if (answered) Object.assign(answered, {last: number, state: OK});
        return call.replied;
      case "lose request":
        Object.assign(asked, {last: number, state: LOST});
        call.lost = number;
        return call.request;
      case "lose reply":
        if (answered) Object.assign(answered, {last: number, state: LOST});
        call.lost = number;
        return call.replied;
      default:
        call.failed = number;
        for (const arrow of [asked, answered]) if (arrow && arrow.state === PENDING) arrow.state = FAILED;
        return -1;
    }
  }

  _request(number, id) {
    const call = {
      number: this.calls.length, id, from: this.src[number], to: this.dst[number], method: this.method[number],
      request: number, arrived: -1, replied: -1, returned: -1, lost: -1, failed: -1, asked: null, answered: null, isTold: false,
    };
    this.calls.push(call);
    this.callOf.set(id, call);
    this.call[number] = call.number;
    call.asked = this._arrow(call, true, number, PENDING);
    return -1;
  }

  _arrow(call, forward, first, state, last = -1) {
    const [from, to] = forward ? [call.from, call.to] : [call.to, call.from];
    const arrow = {number: this.arrows.length, call, forward, from, to, first, last, state};
    this.arrows.push(arrow);
    return arrow;
  }

  _operation(number, kind, id) {
    if (kind === "call") {
      const lane = this.lanes[this.src[number]], body = this.body[number] ?? {};
      const row = lane.busy.findIndex((open) => !open);
      const operation = {
        number: this.operations.length, id, lane: lane.number, method: this.method[number], key: body.key ?? "",
        value: body.value, expected: body.expected, result: undefined, call: number, answer: -1,
        reads: body.reads, writes: body.writes, row: row < 0 ? lane.busy.length : row,
      };
      lane.isClient = true;
      lane.busy[operation.row] = operation;
      lane.rows = Math.max(lane.rows, lane.busy.length);
      this.operations.push(operation);
      this.operationOf.set(id, operation);
      this.operation[number] = operation.number;
      this.keys.set(operation.key, (this.keys.get(operation.key) ?? 0) + 1);
      return -1;
    }
    const operation = this.operationOf.get(id);
    if (operation) {
      operation.answer = number;
      this.operation[number] = operation.number;
      operation.result = operation.reads ? this.body[number] : resultOf(this.body[number]);
      this.lanes[operation.lane].busy[operation.row] = null;
    }
    return -1;
  }

  /** Updates the state of processes, links and roles. */
  _tell(number, kind, from, to) {
    if (this.lane[number] >= 0) this.lanes[this.lane[number]].events += 1;
    const lane = this.lanes[from];
    if (INFO[kind].sign) this._process(lane, number, kind);
    for (const fault of LINK_FAULTS) {
      const {state, ended_by: endedBy} = INFO[fault];
      if (kind === fault || endedBy.includes(kind)) this._link(number, from, to, state, kind === fault);
    }
    switch (kind) {
      case "start":
        lane.starts = true;
        lane.role = this.text[number] || lane.role;
        lane.isClient ||= lane.role.endsWith("clerk");
        break;
      case "log": this._part(lane, number, this.text[number]); break;
      case "verdict":
        this.verdict = {event: number, text: this.text[number], ...(this.body[number] ?? {})};
        break;
    }
  }

  /** Ends and begins the bands for the states of a process, such as "dead". */
  _process(lane, event, kind) {
    for (const [state, band] of lane.states) {
      if (!INFO[KINDS[this.kind[band.first]]].ended_by.includes(kind)) continue;
      this._close(band, lane, event);
      lane.states.delete(state);
    }
    const {state} = INFO[kind];
    if (state === "dead") this._role(lane, event, {shown: null, logged: null});
    if (state && !lane.states.has(state)) lane.states.set(state, this._band(lane, event, state, `is ${state}`, {ofProcess: true}));
  }

  _band(lane, event, kind, text, more = {}) {
    const band = {
      lane: lane.number, kind, text, first: event, last: -1, from: this.t[event], until: Infinity,
      logicalFrom: lane.clock + (kind === "role" ? 0 : 0.5), logicalUntil: Infinity, ...more,
    };
    (kind === "role" ? this.roles : this.bands).push(band);
    return band;
  }

  _close(band, lane, event) {
    if (!band) return;
    band.last = event;
    band.until = this.t[event];
    band.logicalUntil = Math.max(band.logicalFrom, lane.clock + (band.kind === "role" ? 0 : 0.5));
  }

  /** Records that a state of a link begins or ends, and updates the lanes at both ends. */
  _link(event, from, to, what, is) {
    if (from < 0 || to < 0) return;
    const name = `${what} ${from} ${to}`;
    if (is === this._links.has(name)) return;
    if (is) this._links.set(name, [what, from, to]);
    else this._links.delete(name);
    const lanes = from === to ? this.lanes : [this.lanes[from], this.lanes[to]];
    for (const lane of lanes) this._relink(lane, event);
  }

  _relink(lane, event) {
    const links = {out: [], in: [], held: [], self: false};
    for (const [what, from, to] of this._links.values()) {
      if (what !== "cut") {
        if (from === lane.number) links.held.push({state: what, name: this.lanes[to].name});
      } else if (from === to) links.self ||= from === lane.number;
      else if (this._links.has(`cut ${to} ${to}`) && to !== lane.number) continue;  // shown only on the lane of the deaf server
      else if (from === lane.number) links.out.push(this.lanes[to]);
      else if (to === lane.number) links.in.push(this.lanes[from]);
    }
    // A cut link between a client and a server is shown only on the client's lane. Clients do not call each other.
    links.out = links.out.filter((other) => !other.isClient);
    links.in = links.in.filter((other) => !other.isClient && !lane.isClient);
    const text = this._cutText(lane, links), open = lane.links;
    if (open && this.t[event] - open.from < ONE_CHANGE) this.bands.splice(this.bands.lastIndexOf(open), 1);
    else if (open?.text === text) return;
    else this._close(open, lane, event);
    const kind = links.self ? "deaf" : links.out.length || links.in.length ? "cut" : "held";
    lane.links = text ? this._band(lane, event, kind, text) : null;
  }

  /** Describes the cut links of a lane. The text continues a sentence that begins with the lane's name. */
  _cutText(lane, {out, in: into, held, self}) {
    const both = out.filter((other) => into.includes(other));
    const parts = [];
    if (self) parts.push("is deaf: its socket file is gone");
    else {
      if (both.length) parts.push(`is cut off from ${this._listed(lane, both)}`);
      const onlyIn = into.filter((other) => !both.includes(other));
      if (onlyIn.length) parts.push(`cannot be called by ${this._listed(lane, onlyIn)}`);
    }
    const onlyOut = out.filter((other) => self || !both.includes(other));
    if (onlyOut.length) parts.push(`cannot call ${this._listed(lane, onlyOut)}`);
    for (const [state, links] of Map.groupBy(held, (link) => link.state)) {
      parts.push(`has ${state} in its calls to ${links.map((link) => link.name).join(", ")}`);
    }
    return parts.join(", ");
  }

  /** Lists servers briefly, for example as "all others". */
  _listed(lane, some) {
    const servers = this.lanes.filter((other) => other !== lane && !other.isClient && !other.isHarness);
    if (servers.length > 1 && some.length === servers.length) return lane.isClient ? "every server" : "all others";
    const names = some.map((other) => other.name);
    return names.length <= NAMED ? names.join(", ") : `${names.slice(0, NAMED - 1).join(", ")} and ${names.length - NAMED + 1} more`;
  }

  /** Reads from a log line that a server has become leader, or has stopped being it. A table that knows this wins. */
  _part(lane, event, line) {
    const said = /\b(no longer|not) (?:the )?(?:primary|leader|leading)\b/i.test(line) ? ["", ""]
      : line.match(/\b(?:i am|is|am|now|becomes?|became|as|i) (?:now |the |a )*(primary|backup|leader|leads?|follower|candidate)\b/i);
    if (!said || this._tableKnowsLeaders) return;
    const part = said[1].toLowerCase().replace(/^leads?$/, "leader");
    this._role(lane, event, {logged: {kind: LOGGED_ROLES[part] ?? "", text: part}});
  }

  /** Updates the role that the table has `shown` for a server, or the one that it has `logged`. One band has both. */
  _role(lane, event, news) {
    const {shown, logged} = Object.assign(lane, news), known = this._tableKnowsLeaders ? [shown] : [logged, shown];
    const role = known.find((each) => each?.kind)?.kind ?? "", text = known.map((each) => each?.text).filter(Boolean).join(", ");
    if (lane.isHarness || (lane.roleBand?.text === text && lane.roleBand.role === role)) return;
    this._close(lane.roleBand, lane, event);
    lane.roleBand = text ? this._band(lane, event, "role", text, {role}) : null;
  }

  _open() {
    const last = this.story.lines.at(-1);
    if (last) this.culprit = culpritOf(this, last);
    else this.culprit = this.hasFailed && Number.isInteger(this.story.crash) ? culpritOf(this, {event: this.story.crash}) : null;
  }

  // --- asking -------------------------------------------------------------------------------------------------------

  /** Returns the roles and bands of a lane at the time of an event. */
  stateAt(lane, event) {
    const during = (band) => band.lane === lane && band.first <= event && (band.last < 0 || event < band.last);
    return [...this.roles.filter(during), ...this.bands.filter(during)];
  }

  /** The number of the first event at or after a time. */
  after(t) {
    let low = 0, high = this.t.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.t[middle] < t) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** The number of the last event at or before a time. */
  upTo(t) {
    return Math.max(0, this.after(t + ROUNDING / 2) - 1);
  }

  /**
   * Marks the events that can have affected this one (1), this event (3), and those that it can have affected (2).
   * All others are 0. A process that is started again does not remember what it knew before.
   */
  cone(event) {
    const mark = new Uint8Array(this.length);
    const reached = new Uint8Array(this.lanes.length);
    const {call: callOf, lane: laneOf, kind} = this;
    const passes = (number, one, two) => {
      const code = kind[number], call = this.calls[callOf[number]];
      return call && ((code === CODE.arrive && one[call.request]) || (code === CODE.return && call.replied >= 0 && one[call.replied])
        || (code === CODE["lose request"] && one[call.request]) || (code === CODE["lose reply"] && call.replied >= 0 && one[call.replied])) ? two : 0;
    };
    mark[event] = 3;
    if (laneOf[event] >= 0) reached[laneOf[event]] = 1;
    for (let i = event + 1; i < this.length; i++) {
      const lane = laneOf[i];
      if (kind[i] === CODE.start) reached[lane] = 0;
      if ((lane >= 0 && reached[lane]) || passes(i, mark, 2)) {
        mark[i] = 2;
        if (lane >= 0 && kind[i] !== CODE.kill) reached[lane] = 1;
      }
    }
    // Now backwards: an arrival depends on the event that sent the message.
    const wanted = new Uint8Array(this.length), needed = new Uint8Array(this.lanes.length);
    const need = (i) => {
      if (laneOf[i] >= 0) needed[laneOf[i]] = 1;
      const call = this.calls[callOf[i]];
      if (!call) return;
      if (kind[i] === CODE.arrive || kind[i] === CODE["lose request"]) wanted[call.request] = 1;
      if ((kind[i] === CODE.return || kind[i] === CODE["lose reply"]) && call.replied >= 0) wanted[call.replied] = 1;
    };
    need(event);
    if (kind[event] === CODE.start) needed[laneOf[event]] = 0;
    for (let i = event - 1; i >= 0; i--) {
      const lane = laneOf[i];
      if (!wanted[i] && !(lane >= 0 && needed[lane])) continue;
      mark[i] = 1;
      need(i);
      if (kind[i] === CODE.start) needed[lane] = 0;
    }
    return mark;
  }

  /** Describes an event in one line. */
  describe(event) {
    const kind = KINDS[this.kind[event]], src = this.lanes[this.src[event]]?.name ?? "";
    const dst = this.lanes[this.dst[event]]?.name ?? "", method = this.method[event], text = this.text[event];
    const body = this.body[event] === null ? "" : ` ${this.said[event] ? cut(this.said[event]) : brief(this.body[event])}`;
    const verb = INFO[kind].verb.replace("{text}", () => text);
    if (INFO[kind].about === "link") return `${src === dst ? `socket file of ${src}` : `${src || "all"} → ${dst}`}: ${verb}`;
    switch (kind) {
      case "log": return text;
      case "request": return `asks ${dst}:${this.said[event] ? "" : ` ${method}`}${body}`;
      case "arrive": return `gets ${method} from ${src}`;
      case "reply": return `answers ${src}: ${method}${body || ` ${text}`}`;
      case "return": return `gets the reply of ${dst}: ${method}${body}`;
      case "lose request": return `${method} ${src} → ${dst} lost`;
      case "lose reply": return `reply to ${method} ${dst} → ${src} lost`;
      case "fail": return `${method} to ${dst} failed${text ? `: ${text}` : ""}`;
      case "call": return operationText(this._operationAt(event), false) || `${method}${body}`;
      case "answer": return operationText(this._operationAt(event), true) || `answer${body}`;
      case "verdict": return `${this.body[event]?.status ?? "verdict"}: ${text}`;
      default: return verb;
    }
  }

  _operationAt(event) {
    return this.operations[this.operation[event]];
  }

  /** Returns the text of an event that a search looks at, in lower case. It is kept for the next search. */
  textOf(event) {
    const known = this.texts[event];
    if (known !== undefined) return known;
    const body = this.body[event];
    const parts = [this.lanes[this.src[event]]?.name ?? "", this.lanes[this.dst[event]]?.name ?? "",
      KINDS[this.kind[event]], this.method[event], this.text[event], this.said[event], body === null ? "" : JSON.stringify(body)];
    return this.texts[event] = parts.join(" ").toLowerCase();
  }
}

/** Calls `each` with every event of a trace that is packed in columns. */
function eachOf(columns, each) {
  const {names, methods, bodies, texts} = columns;
  let t = 0;
  for (let i = 0; i < columns.t.length; i++) {
    t += columns.t[i];
    each({
      t: t / columns.scale, kind: columns.kinds[columns.kind[i]], src: names[columns.src[i]], dst: names[columns.dst[i]],
      id: columns.id[i], method: methods[columns.method[i]], body: bodies[columns.body[i]], text: texts[columns.text[i]],
      said: columns.words?.[columns.said[i]], below: Boolean(columns.below?.[i]),
    });
  }
}

/** Returns the last recorded event of a call. */
export function lastEvent(call) {
  return Math.max(call.request, call.arrived, call.replied, call.returned, call.lost, call.failed);
}

/** Returns the event on which the test failed, as the last line of the story has it: a crash, or a server's answer. */
function culpritOf(trace, {event, src, dst = [], calls}) {
  if (trace.kind[event] === CODE.crash) return {event, lane: trace.lane[event], operation: null, call: null, states: []};
  const operation = trace.operations[trace.operation[event]] ?? null;
  const server = trace.laneOf.get(src), caller = trace.laneOf.get(dst[0]);
  const call = calls[0]
    ?? trace.calls.filter((each) => each.from === caller && each.to === server && each.returned >= 0 && each.returned <= event)
      .sort((one, other) => one.returned - other.returned).at(-1);
  if (call && call.to === server && call.replied >= 0) {
    return {event: call.replied, lane: server, operation, call, states: trace.stateAt(server, call.replied)};
  }
  return operation && {event: -1, lane: -1, operation, call: null, states: []};
}

/** Returns the result of an operation, which may be the whole body or one of its fields. */
function resultOf(body) {
  if (body && typeof body === "object") return body.result ?? body.value ?? null;
  return body;
}

function transactionText({reads, writes, result}, answered) {
  const pairs = (values) => Object.entries(values).map(([key, value]) => `${key}=${quoted(value)}`).join(" ");
  const read = reads && `get ${answered && result ? pairs(result) : reads.join(" ")}`;
  return [read, writes && `put ${pairs(writes)}`].filter(Boolean).join("; ");
}

/** Describes an operation. */
export function operationText(operation, answered) {
  if (!operation) return "";
  const {method, key, value, expected, result} = operation;
  if (method === "txn") return transactionText(operation, answered);
  const asked = method === "get" ? `get ${quoted(key)}`
    : method === "cas" ? `cas ${quoted(key)} ${quoted(expected)} → ${quoted(value)}` : `${method} ${quoted(key)} ${quoted(value)}`;
  if (!answered) return asked;
  return result === null || result === undefined ? `${asked}: done` : `${asked} gave ${quoted(result)}`;
}

const LONG = 80;
/** Puts a value in quotes. A long one is cut at the beginning, because Appends change the end. */
export function quoted(value) {
  const text = typeof value === "string" ? value : JSON.stringify(value) ?? "";
  return JSON.stringify(text.length > LONG ? `…${text.slice(-LONG)}` : text);
}

/** Writes a body on one line. */
export function brief(body) {
  return cut(JSON.stringify(body));
}

function cut(text) {
  return text.length > 200 ? `${text.slice(0, 200)}…` : text;
}
