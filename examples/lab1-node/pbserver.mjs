// One server of the primary/backup service. It sends and receives the messages, and `replica.mjs` makes the decisions.
//
// Operations wait in a queue. A single loop, `lead`, takes them in batches: it forwards a batch to the backup, executes
// it, and answers the clerks. Operations that arrive meanwhile form the next batch. So the backup executes all
// operations in the same order as the primary.

import { CallFailed, sleep } from './host.mjs';
import { Replica } from './replica.mjs';
import { DEAD_PINGS, PING_INTERVAL } from './view.mjs';

const PING_TIMEOUT = 2 * PING_INTERVAL;
const PEER_TIMEOUT = 1000; // milliseconds to wait for the backup before repeating a request
const RETRY_PAUSE = 20;
/** The maximum number of characters of the values in one batch. A single write may be longer. */
const MAX_BATCH = 4_000_000;

export async function pbserver(host, { viewserver }) {
  const server = new PBServer(host, viewserver);
  await host.serve({
    Operate: (request) => server.operate(request),
    Forward: (request) => server.forwarded(request),
    Transfer: (request) => server.transferred(request),
  });
  server.lead();
  for (;;) {
    await server.ping();
    await sleep(PING_INTERVAL);
  }
}

class PBServer {
  #host;
  #viewserver;
  #replica;
  #queue = []; // of { operation, answer }
  #wake = () => {};
  #pinging = Promise.resolve();

  constructor(host, viewserver) {
    this.#host = host;
    this.#viewserver = viewserver;
    this.#replica = new Replica(host.name);
  }

  // --- the view service ------------------------------------------------------------------------------------------------

  /** Sends a Ping after all earlier ones are done, so that an old Ping never arrives after a newer one. */
  ping() {
    this.#pinging = this.#pinging.then(() => this.#ping());
    return this.#pinging;
  }

  /** Sends a Ping and processes the reply. Repeats this until `pingViewnum` no longer changes. */
  async #ping() {
    let told = -1;
    while (told !== this.#replica.pingViewnum) {
      told = this.#replica.pingViewnum;
      const request = { me: this.#host.name, viewnum: told };
      const reply = await this.#try(this.#viewserver, 'Ping', request, PING_TIMEOUT);
      if (reply === null) return;
      if (told > 0) this.#replica.hasAcknowledged = true;
      const [viewnum, primary, backup] = reply;
      if (this.#replica.learn({ viewnum, primary, backup })) {
        this.#host.log(`view ${viewnum}: primary ${primary}, backup ${backup || 'none'}`);
        this.#wake();
      }
    }
  }

  /** Returns the reply to a call, or null if there is none. */
  async #try(address, method, request, timeout) {
    try {
      return await this.#host.call(address, method, request, timeout);
    } catch (error) {
      if (error instanceof CallFailed) return null;
      throw error;
    }
  }

  // --- clerks ----------------------------------------------------------------------------------------------------------

  /** Puts a clerk's operation into the queue. The clerk gets the reply when the operation's batch has been executed. */
  operate({ client, seq, what, key, value }) {
    if (!this.#replica.mayAnswer) return ['NotPrimary'];
    return new Promise((answer) => {
      this.#queue.push({ operation: [client, seq, what, key, value], answer });
      this.#wake();
    });
  }

  // --- the backup's side -----------------------------------------------------------------------------------------------

  async forwarded(request) {
    // The primary may know a newer view than this server, so ask the view service for that view first.
    if (request.viewnum > this.#replica.view.viewnum) await this.ping();
    return this.#replica.forwarded(request);
  }

  async transferred(request) {
    if (request.viewnum > this.#replica.view.viewnum) await this.ping();
    const wasValid = this.#replica.isValid;
    const reply = this.#replica.transferred(request);
    if (this.#replica.isValid && !wasValid) {
      this.#host.log(`has all the data of view ${request.viewnum}`);
      this.ping();
    }
    return reply;
  }

  // --- the primary's side ----------------------------------------------------------------------------------------------

  /** Does all the work of a primary, one step after another: transfers to a new backup, and batches of operations. */
  async lead() {
    const replica = this.#replica;
    for (;;) {
      while (replica.isPrimary && (!replica.backupIsSynced || this.#queue.length > 0)) {
        if (!replica.backupIsSynced) await this.#synchronise();
        else await this.#doBatch();
      }
      if (!replica.isPrimary) this.#refuseAll();
      // No other code runs between the check above and this wait, so no wake-up is missed.
      await new Promise((wake) => {
        this.#wake = wake;
      });
    }
  }

  /** Sends all the data to the backup, and then a Ping that acknowledges the view. */
  async #synchronise() {
    const replica = this.#replica;
    const { view } = replica;
    const started = performance.now();
    const parts = replica.transfer();
    while (parts.length > 0 && replica.view === view) {
      const reply = await this.#try(view.backup, 'Transfer', parts[0], PEER_TIMEOUT);
      if (reply === null) {
        if (performance.now() - started > DEAD_PINGS * PING_INTERVAL && replica.view === view) {
          // The backup may be dead. The view service can replace it only after this view has been acknowledged. The
          // backup does not become primary without the data, because its own Pings show that the data is missing.
          replica.backupSeemsDead = true;
        }
        await sleep(RETRY_PAUSE);
      } else if (reply[0] === 'Accepted') {
        parts.shift();
      } else {
        await this.#disagree(view);
      }
    }
    if (replica.view === view) {
      replica.backupIsSynced = true;
      await this.ping();
    }
  }

  /** Takes a batch from the queue, lets the backup execute it, then executes it here and answers the clerks. */
  async #doBatch() {
    const taken = this.#take();
    const operations = taken.map(({ operation }) => operation);
    if (this.#replica.view.backup !== '' && !(await this.#forward(operations))) {
      this.#queue.unshift(...taken); // the view has changed, so the batch must be tried again in the new view
      return;
    }
    const replies = this.#replica.execute(operations);
    taken.forEach(({ answer }, place) => answer(replies[place]));
  }

  #take() {
    let size = 0;
    const tooMuch = this.#queue.findIndex(({ operation }) => (size += operation[4].length) > MAX_BATCH);
    return this.#queue.splice(0, tooMuch === -1 ? this.#queue.length : Math.max(tooMuch, 1));
  }

  /** Lets the backup execute a batch. Returns false if the view has changed. */
  async #forward(operations) {
    const replica = this.#replica;
    const { view } = replica;
    const request = replica.forward(operations);
    while (replica.view === view) {
      const reply = await this.#try(view.backup, 'Forward', request, PEER_TIMEOUT);
      if (reply === null) await sleep(RETRY_PAUSE); // the batch may have been executed, but repeating it is harmless
      else if (reply[0] === 'Accepted') return replica.view === view; // the view may have changed meanwhile
      else if (reply[0] === 'NotSynced') await this.#synchronise();
      else await this.#disagree(view);
    }
    return false;
  }

  /** Asks the view service for the current view, because the backup is in another view than this server. */
  async #disagree(view) {
    await this.ping();
    if (this.#replica.view === view) await sleep(RETRY_PAUSE);
  }

  /** Refuses all waiting operations, so that the clerks ask the view service for the primary. */
  #refuseAll() {
    for (const { answer } of this.#queue.splice(0)) answer(['NotPrimary']);
  }
}
