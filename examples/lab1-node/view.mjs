// The view service decides who is primary and who is backup. This file only decides: it does not wait, send messages or
// read the clock.
//
// A new view may start only after the primary has acknowledged the current view, with a Ping that contains its number.
// The backup becomes primary only if its newest Ping also contained that number, which means that it has the data. If
// no living server has the data, the service keeps the current view, and waits until a server with the data returns.

export const PING_INTERVAL = 100; // milliseconds
export const DEAD_PINGS = 5;
/** Ticks in one ping interval. With 4, a silent server is declared dead at most a quarter of an interval early. */
export const TICKS_PER_PING = 4;

/**
 * The current view, and the servers that could be in the next one.
 *
 * Time is counted in ticks: the owner calls `tick` four times in each ping interval. If the whole process is paused, it
 * misses ticks as well as Pings, so it does not declare all servers dead afterwards.
 */
export class ViewService {
  view = { viewnum: 0, primary: '', backup: '' };
  #acknowledged = true; // view 0 has no primary that could acknowledge it
  #primaryRestarted = false;
  #backupRestarted = false;
  #servers = new Map(); // name -> { joined, viewnum, silentTicks }
  #joined = 0;

  /** Processes a Ping and returns the current view. `viewnum` is 0 if the server has just started. */
  ping(me, viewnum) {
    if (!this.#servers.has(me)) this.#servers.set(me, { joined: ++this.#joined });
    const server = this.#servers.get(me);
    server.silentTicks = 0;
    server.viewnum = viewnum;
    if (viewnum === 0) this.#saysItRestarted(me, server);
    else if (me === this.view.primary && viewnum === this.view.viewnum) {
      this.#acknowledged = true;
      this.#primaryRestarted = false; // its Ping(0) was late; a primary that has restarted keeps sending 0
    }
    this.#advance();
    return this.view;
  }

  /** Counts one tick, and declares servers dead that have been silent for too long. */
  tick() {
    for (const [name, server] of this.#servers) {
      server.silentTicks++;
      if (server.silentTicks >= DEAD_PINGS * TICKS_PER_PING) this.#servers.delete(name);
    }
    this.#advance();
  }

  /**
   * Processes Ping(0), which means that a server has restarted. In a view that is not acknowledged yet, it may also be
   * a repetition of the server's first Ping.
   */
  #saysItRestarted(me, server) {
    if (me === this.view.primary && (this.#acknowledged || this.view.viewnum > 1)) {
      this.#primaryRestarted = true;
      server.joined = ++this.#joined;
    } else if (me === this.view.backup && this.#acknowledged) {
      this.#backupRestarted = true;
      server.joined = ++this.#joined;
    }
  }

  /** Starts the next view, if the current one is acknowledged and something has changed. */
  #advance() {
    if (!this.#acknowledged) return;
    const { viewnum } = this.view;
    let { primary, backup } = this.view;
    if (viewnum === 0) {
      primary = this.#longestWaiting('');
      backup = this.#longestWaiting(primary);
    } else if (this.#servers.has(primary) && !this.#primaryRestarted) {
      if (!this.#servers.has(backup) || this.#backupRestarted) backup = this.#longestWaiting(primary);
    } else if (this.#servers.get(backup)?.viewnum === viewnum) {
      primary = backup;
      backup = this.#longestWaiting(primary);
    } else if (!this.#primaryRestarted || backup) {
      return; // no living server has the data, so wait until one with the data returns
    }
    // If a primary without a backup has restarted, it stays primary in a view with a new number. It has lost its data,
    // so it can never acknowledge this view.
    const changed = primary !== this.view.primary || backup !== this.view.backup;
    if (changed || this.#primaryRestarted || this.#backupRestarted) {
      this.view = { viewnum: viewnum + 1, primary, backup };
      this.#acknowledged = this.#primaryRestarted = this.#backupRestarted = false;
    }
  }

  /** Returns the living server that has waited longest, except `chosen`, or '' if there is none. */
  #longestWaiting(chosen) {
    const waiting = [...this.#servers].filter(([name]) => name !== chosen);
    waiting.sort(([, one], [, other]) => one.joined - other.joined);
    return waiting.length > 0 ? waiting[0][0] : '';
  }
}
