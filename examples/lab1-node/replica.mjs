// One replica of the primary/backup service: its data, and the rules for what it may do in each view. This file only
// decides, and sends no messages.
//
// The primary collects operations in batches. The backup executes each batch first, and then the primary does. Only
// then does the primary answer the clerks. Gets are handled in the same way. Two facts make the service linearizable:
//
// * The backup executes a batch of view n only while n is the newest view that it knows. So when it confirms the batch,
//   view n + 1 has no active primary yet.
// * A new primary has the results of all answered operations. In the view before, it was the primary, or a backup that
//   had received all the data.
//
// A server that has restarted, or was not in the last view, has no data.

/** The maximum number of characters (UTF-16 units) in one value. */
export const MAX_VALUE = 4_000_000;
/** The size of one part of a transfer, in characters of keys and values. A single value may be longer. */
const MAX_PART = 1_000_000;

export class Replica {
  view = { viewnum: 0, primary: '', backup: '' };
  /** Whether the backup has all the data, or there is no backup. Only the primary uses this. */
  backupIsSynced = false;
  /** Whether the backup cannot be reached, so that the view service may replace it. Only the primary uses this. */
  backupSeemsDead = false;
  /** Whether the view service has replied to a Ping of this server with a number other than 0. */
  hasAcknowledged = false;
  #values = new Map();
  /** The duplicate table: the number of each client's newest write, and the reply to it. */
  #newest = new Map();
  /** The newest view in which this server had all the data. It is 0 at first: there is no data before view 1. */
  #validIn = 0;
  /** The number of batches executed in this view. */
  #batch = 0;
  #parts = new Map();

  constructor(name) {
    this.name = name;
  }

  // --- views -----------------------------------------------------------------------------------------------------------

  /** Processes a view from the view service. Returns whether the view is new. */
  learn(view) {
    if (view.viewnum <= this.view.viewnum) return false;
    this.view = view;
    this.#batch = 0;
    this.backupIsSynced = view.backup === '';
    this.backupSeemsDead = false;
    this.#parts.clear();
    if (view.primary === this.name && view.viewnum === this.#validIn + 1) {
      this.#validIn = view.viewnum;
    } else {
      this.#values.clear();
      this.#newest.clear();
      this.#validIn = 0;
    }
    return true;
  }

  /** Whether this server has all the data of the current view. */
  get isValid() {
    return this.#validIn === this.view.viewnum;
  }

  /** Whether this server is the primary and has the data. */
  get isPrimary() {
    return this.view.primary === this.name && this.isValid;
  }

  /**
   * Whether this server may answer clerks. Until the very first primary has acknowledged its view, the view service
   * would not notice if it restarted. It would then be primary again, without its data.
   */
  get mayAnswer() {
    return this.isPrimary && (this.view.viewnum > 1 || this.hasAcknowledged);
  }

  /** Whether this server is the backup, with or without the data. */
  get isBackup() {
    return this.view.backup === this.name;
  }

  /** The view number for the next Ping. The current number means that this server is ready for the next view. */
  get pingViewnum() {
    if (this.view.primary === this.name && !this.isValid) return 0; // it has restarted
    const waitsForBackup = this.isPrimary && !this.backupIsSynced && !this.backupSeemsDead;
    const waitsForData = this.isBackup && !this.isValid;
    return waitsForBackup || waitsForData ? this.view.viewnum - 1 : this.view.viewnum;
  }

  // --- operations ------------------------------------------------------------------------------------------------------

  /** Executes the next batch of this view in order, and returns the replies. */
  execute(operations) {
    this.#batch++;
    return operations.map((operation) => this.#execute(...operation));
  }

  #execute(client, seq, what, key, value) {
    const before = this.#values.get(key) ?? '';
    if (what === 'get') return ['Value', before];
    const [newest, reply] = this.#newest.get(client) ?? [0, null];
    if (seq <= newest) return reply; // a repeated request; each client has only one request at a time
    const after = what === 'append' ? before + value : value;
    const outcome = after.length <= MAX_VALUE ? ['Done'] : ['TooLong', MAX_VALUE];
    if (after.length <= MAX_VALUE) this.#values.set(key, after);
    this.#newest.set(client, [seq, outcome]);
    return outcome;
  }

  // --- the backup's side -----------------------------------------------------------------------------------------------

  /** Executes the primary's next batch, unless this was done before. */
  forwarded({ viewnum, batch, writes }) {
    if (!this.isBackup || viewnum !== this.view.viewnum) return ['NotBackup'];
    if (!this.isValid || batch > this.#batch + 1) return ['NotSynced'];
    if (batch === this.#batch + 1) this.execute(writes);
    return ['Accepted'];
  }

  /**
   * Stores one part of the primary's data, and uses the data when all parts have arrived. Parts may arrive twice or
   * late. Parts with the same batch number always fit together, because the data after a batch is always the same.
   */
  transferred(request) {
    if (!this.isBackup || request.viewnum !== this.view.viewnum) return ['NotBackup'];
    if (this.isValid && request.batch <= this.#batch) return ['Accepted'];
    const kept = [...this.#parts.values()];
    if (kept.some((part) => part.batch < request.batch)) this.#parts.clear();
    if (!kept.some((part) => part.batch > request.batch)) this.#parts.set(request.part, request);
    if (this.#parts.size === request.parts) this.#install();
    return ['Accepted'];
  }

  #install() {
    this.#values.clear();
    this.#newest.clear();
    for (const { values, newest, batch } of this.#parts.values()) {
      for (const [key, value] of values) this.#values.set(key, value);
      for (const [client, entry] of newest) this.#newest.set(client, entry);
      this.#batch = batch;
    }
    this.#parts.clear();
    this.#validIn = this.view.viewnum;
  }

  // --- the primary's side ----------------------------------------------------------------------------------------------

  /** Returns the next batch for the backup. Within a view, a batch number must always stand for the same writes. */
  forward(operations) {
    const writes = operations.filter(([, , what]) => what !== 'get');
    return { viewnum: this.view.viewnum, batch: this.#batch + 1, writes };
  }

  /** Returns all the data that a new backup needs, in parts. */
  transfer() {
    const pieces = [new Map()];
    let size = 0;
    for (const [key, value] of this.#values) {
      if (size >= MAX_PART) {
        pieces.push(new Map());
        size = 0;
      }
      pieces.at(-1).set(key, value);
      size += key.length + value.length;
    }
    const { viewnum } = this.view;
    return pieces.map((values, part) => {
      const newest = part === pieces.length - 1 ? new Map(this.#newest) : new Map();
      return { viewnum, batch: this.#batch, part, parts: pieces.length, values, newest };
    });
  }
}
