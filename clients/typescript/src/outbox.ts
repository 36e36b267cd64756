/**
 * A bounded queue of records, sent one request at a time, so that they arrive in order.
 *
 * A Worker's timers and requests end with the invocation that started them. No task therefore owns the queue: each
 * caller of `waitUntil` runs a loop of its own, and a loop takes over a request whose time has passed.
 */

import { asError, atLeast, Connection, type ConnectionOptions, WatershedError } from "./connection.js";
import { Writer } from "./json.js";

export interface BatchOptions extends ConnectionOptions {
  /** The most events in a request. The default is 1 000. */
  batchSize?: number | undefined;
  /** The most bytes in a request, unless one event is larger. The default is 1 MiB. */
  batchBytes?: number | undefined;
  /** Milliseconds for which an event waits for others. The default is 100. */
  flushInterval?: number | undefined;
  /** The most bytes that wait for delivery. Further events are reported as lost. The default is 16 MiB. */
  bufferBytes?: number | undefined;
  /** Milliseconds after which a request counts as failed. The default is 10 000. */
  timeout?: number | undefined;
  /** Receives the events that could not be delivered. The default is `console.error`. */
  onError?: ((error: DeliveryError) => void) | undefined;
  /** The context of a Worker's invocation or of a Durable Object. It keeps them running until all is sent. */
  ctx?: { waitUntil(work: Promise<unknown>): void } | undefined;
  /** The same as a function. */
  waitUntil?: ((work: Promise<unknown>) => void) | undefined;
}

/** Events that were not delivered. After a failure without a response, they may have been stored. */
export class DeliveryError extends WatershedError {
  override name = "DeliveryError";
  /** The number of events. */
  readonly count: number;
  /** Their JSON. Only `onError` receives it. */
  readonly records: readonly string[];

  constructor(cause: WatershedError, count: number, records: readonly string[] = []) {
    super(`${count} not delivered to Watershed: ${cause.message}`, cause.status);
    this.count = count;
    this.records = records;
  }
}

export const SEGMENT = "/v1/batch";
export const TAIL = "/v1/tail";
/** Segment's limit of 500 KiB, less the envelope. */
const SEGMENT_BYTES_MAX = 500_000;
/** Browsers finish up to 64 KiB of requests after a page is closed. */
const KEEPALIVE_BYTES_MAX = 30_000;
/** The buffer of a larger record is not kept for the next one. */
const SPARE_BYTES_MAX = 65_536;

type Defaults = Record<string, unknown>;
type Resolve = (result?: Promise<never>) => void;

/** The records of one request. */
interface Batch {
  path: string;
  /** Its position among all batches. Times cannot order them, because each invocation has its own clock. */
  number: number;
  /** The time of its first record. */
  at: number;
  /** One line for each. */
  lines: Writer;
  count: number;
  /** At the positions of the records whose callers wait. */
  promises: Promise<void>[];
  resolvers: Resolve[];
  /** The `Idempotency-Key`, from the first attempt on. */
  key: string;
  retries: number;
}

/** A task that sends the batches up to a number. */
interface Loop {
  until: number;
  /** The time at which it was created. */
  at: number;
  hasStarted: boolean;
}

interface Reject {
  record: number;
  field: string;
  reason: string;
}

interface Receipt {
  rejected: number;
  rejects: Reject[];
}

const errorOf = ({ field, reason }: Reject) => new WatershedError(`${field}: ${reason}`, 400);
const now = () => Math.floor(performance.now());
const RESOLVED = Promise.resolve();
const isPage = "document" in globalThis;
const isNode = "process" in globalThis && !("WebSocketPair" in globalThis);

/** Hexadecimal digits of random bytes. */
export function randomHex(bytes: number): string {
  const digits = (byte: number) => byte.toString(16).padStart(2, "0");
  return Array.from(crypto.getRandomValues(new Uint8Array(bytes)), digits).join("");
}

let lastResolve: Resolve;
function keepResolve(resolve: Resolve): void {
  lastResolve = resolve;
}

function batchOf(path: string, number: number, at: number, expectedBytes = 0): Batch {
  return {
    path,
    number,
    at,
    lines: new Writer(expectedBytes),
    count: 0,
    promises: [],
    resolvers: [],
    key: "",
    retries: 0,
  };
}

const recordsOf = (lines: Uint8Array) => new TextDecoder().decode(lines).split("\n").slice(0, -1);

/** Removes the records from a position on, and returns them as a batch. */
function splitOff(batch: Batch, from: number): Batch {
  const [rest, lines] = [batchOf(batch.path, batch.number, batch.at), batch.lines.view()];
  let start = 0;
  for (let line = 0; line < from; line++) start = lines.indexOf(10, start) + 1;
  rest.lines.append(lines.subarray(start));
  rest.count = batch.count - from;
  rest.promises = batch.promises.splice(from);
  rest.resolvers = batch.resolvers.splice(from);
  batch.lines.length = start;
  batch.count = from;
  return rest;
}

export class Outbox {
  readonly #connection: Connection;
  readonly #batchSize: number;
  #batchBytes: number;
  readonly #flushInterval: number;
  readonly #bufferBytes: number;
  readonly #timeout: number;
  readonly #onError: (error: DeliveryError) => void;
  readonly #waitUntil: BatchOptions["waitUntil"];

  /** The first is sent next, or is under way. */
  readonly #queue: Batch[] = [];
  /** The batch of each path that takes further records. */
  readonly #open = new Map<string, Batch>();
  /** The size of the latest batch, which the next one is likely to reach. */
  #lastBytes = 0;
  #spare: Writer | undefined;
  #bytes = 0;
  /** No request starts before this time: one is under way, or has just failed. */
  #busyUntil = 0;
  #batches = 0;
  /** The batches up to this number do not wait for further records. */
  #urgentUntil = 0;
  /** The latest loop, while it runs. */
  #loop: Loop | undefined;
  readonly #sleepers = new Set<() => void>();
  #space: Promise<void> | undefined;
  #makeSpace = () => {};
  #lost = 0;
  #firstLoss: WatershedError | undefined;

  constructor(options: BatchOptions) {
    const { ctx } = options;
    this.#connection = new Connection(options);
    this.#batchSize = atLeast(1, "batchSize", options.batchSize, 1000);
    this.#batchBytes = atLeast(1, "batchBytes", options.batchBytes, 1 << 20);
    this.#flushInterval = atLeast(0, "flushInterval", options.flushInterval, 100);
    this.#bufferBytes = atLeast(1, "bufferBytes", options.bufferBytes, 16 << 20);
    this.#timeout = atLeast(1, "timeout", options.timeout, 10_000);
    this.#onError = options.onError ?? ((error) => console.error(error.message));
    this.#waitUntil = ctx ? (work) => ctx.waitUntil(work) : options.waitUntil;
  }

  /** Sends a record without waiting for others. Resolves when it is stored. */
  deliver(path: string, record: object, defaults?: Defaults): Promise<void> {
    const stored = new Promise<void>(keepResolve);
    this.add(path, record, defaults, stored, lastResolve);
    return stored;
  }

  /** Adds a record, with the members of `defaults` that it lacks. */
  add(path: string, record: object, defaults?: Defaults, stored?: Promise<void>, resolve?: Resolve): void {
    // A getter of the record may add another one meanwhile.
    const line = this.#spare ?? new Writer();
    this.#spare = undefined;
    line.length = 0;
    try {
      line.line(record, defaults);
      if (this.#bytes + line.length > this.#bufferBytes) {
        const limit = `limit ${this.#bufferBytes}; await the calls or raise bufferBytes`;
        throw new WatershedError(`${this.#bytes + line.length} bytes would wait, ${limit}`);
      }
    } catch (thrown) {
      this.#lose(asError(thrown), [recordsOf(line.view())[0] ?? ""], [stored], [resolve]);
      return;
    }
    if (line.length < SPARE_BYTES_MAX) this.#spare = line;
    const at = now();
    const bytesMax = path === SEGMENT ? Math.min(this.#batchBytes, SEGMENT_BYTES_MAX) : this.#batchBytes;
    let batch = this.#open.get(path);
    if (!batch || batch.lines.length + line.length > bytesMax) {
      batch = batchOf(path, ++this.#batches, at, this.#lastBytes);
      this.#open.set(path, batch);
      this.#queue.push(batch);
    }
    const position = batch.count++;
    if (batch.count >= this.#batchSize) this.#open.delete(path);
    batch.lines.append(line.view());
    this.#lastBytes = batch.lines.length;
    this.#bytes += line.length;
    if (stored && resolve) {
      batch.promises[position] = stored;
      batch.resolvers[position] = resolve;
      this.#urgentUntil = this.#batches;
    }
    if (this.#sleepers.size && this.#isDue(batch)) this.#wake();
    this.#cover(at, stored !== undefined);
  }

  /** Makes sure that a loop sends all batches. */
  #cover(at: number, isAwaited: boolean): void {
    const latest = this.#loop;
    // The caller may be another invocation than the loop's, and the runtime ends one that waits without a timer.
    if (latest && (!this.#waitUntil || !latest.hasStarted || (latest.at === at && !isAwaited))) {
      latest.until = this.#batches;
      return;
    }
    const loop = { until: this.#batches, at, hasStarted: false };
    this.#loop = loop;
    // Calls in the same turn share a request.
    const sent = RESOLVED.then(() => this.#run(loop));
    this.#waitUntil?.(sent);
  }

  /** Resolves when at most half of the buffer is in use. */
  space(): Promise<void> {
    if (this.#bytes * 2 <= this.#bufferBytes) return RESOLVED;
    this.#space ??= new Promise((resolve) => {
      this.#makeSpace = resolve;
    });
    return this.#space;
  }

  async flush(): Promise<void> {
    this.#urgentUntil = this.#batches;
    await this.#run({ until: this.#batches, at: 0, hasStarted: false });
    const [lost, cause] = [this.#lost, this.#firstLoss];
    this.#lost = 0;
    this.#firstLoss = undefined;
    if (cause) throw new DeliveryError(cause, lost);
  }

  /** Whether a batch need not wait for further records. A full one does not wait for an earlier one of another path. */
  #isDue(batch: Batch): boolean {
    const hasFull = this.#queue.length > this.#open.size;
    return hasFull || batch.number <= this.#urgentUntil || this.#bytes * 2 > this.#bufferBytes;
  }

  async #run(loop: Loop): Promise<void> {
    loop.hasStarted = true;
    while (this.#queue[0] && this.#queue[0].number <= loop.until) await this.#step(this.#queue[0]);
    if (this.#loop === loop) this.#loop = undefined;
  }

  /** Sends the first batch, or waits until something changes. */
  async #step(batch: Batch): Promise<void> {
    const wait = Math.max(this.#busyUntil, this.#isDue(batch) ? 0 : batch.at + this.#flushInterval) - now();
    if (wait <= 0) return this.#attempt(batch);
    let timer: ReturnType<typeof setTimeout> | undefined;
    let wake = () => {};
    await new Promise<void>((resolve) => {
      wake = resolve;
      this.#sleepers.add(wake);
      timer = setTimeout(wake, Math.min(wait, 60_000));
    });
    clearTimeout(timer);
    this.#sleepers.delete(wake);
  }

  #wake(): void {
    for (const wake of this.#sleepers) if (this.#sleepers.delete(wake)) wake();
  }

  async #attempt(batch: Batch): Promise<void> {
    const { path } = batch;
    if (this.#open.get(path) === batch) this.#open.delete(path);
    batch.key ||= randomHex(16);
    const lines = batch.lines.view();
    // A device's clock may be wrong; the node corrects it with the time of sending.
    const body = isPage && path === SEGMENT ? `{"batch":[${recordsOf(lines)}],"sentAt":${Date.now()}}` : lines;
    const abort = new AbortController();
    const timer = setTimeout(() => abort.abort(`no response within ${this.#timeout} ms`), this.#timeout);
    const init: RequestInit = { method: "POST", body, signal: abort.signal };
    if (isPage) init.keepalive = lines.length < KEEPALIVE_BYTES_MAX;
    // Node.js otherwise copies the request, in case it has to send it again.
    if (isNode) Object.assign(init, { redirect: "error", window: null });
    this.#busyUntil = now() + this.#timeout + 1000;
    let result: Receipt | WatershedError;
    try {
      const response = await this.#connection.request(path, init, { "idempotency-key": batch.key });
      result = (await response.json()) as Receipt;
      if (!Array.isArray(result.rejects)) throw new WatershedError(`${path} is not a route of Watershed`, 404);
    } catch (thrown) {
      result = asError(thrown);
    }
    clearTimeout(timer);
    // Another loop may have taken over and finished.
    if (this.#queue[0] !== batch) return;
    this.#busyUntil = 0;
    if (result instanceof WatershedError && result.isRetryable && batch.retries < this.#connection.maxRetries) {
      this.#busyUntil = now() + this.#connection.delay(batch.retries++, result);
    } else {
      this.#queue.shift();
      this.#finish(batch, result);
    }
    if (this.#bytes * 2 <= this.#bufferBytes) {
      this.#makeSpace();
      this.#space = undefined;
    }
    this.#wake();
  }

  #finish(batch: Batch, result: Receipt | WatershedError): void {
    const { path, count, lines, promises, resolvers } = batch;
    const records = result instanceof WatershedError || result.rejected ? recordsOf(lines.view()) : [];
    if (result instanceof WatershedError) {
      if (result.status === 413 && count > 1) {
        this.#batchBytes = Math.min(this.#batchBytes, lines.length / 2);
        const second = splitOff(batch, count >> 1);
        this.#queue.unshift(splitOff(batch, 0), second);
      } else {
        this.#lose(result, records, promises, resolvers);
      }
    } else if (path === TAIL) {
      // A record of a tail can have several events, so a position names none.
      const [first] = result.rejects;
      if (first) this.#lose(errorOf(first), Array(result.rejected).fill(""), [], []);
    } else {
      // A response lists ten rejects. The later records have ids, so those that are stored count as retries.
      const listed = Math.max(0, ...result.rejects.map((reject) => reject.record)) + 1;
      if (result.rejected > result.rejects.length && listed < count) this.#queue.unshift(splitOff(batch, listed));
      for (const reject of result.rejects) {
        const at = reject.record;
        this.#lose(errorOf(reject), records.slice(at, at + 1), [promises[at]], [resolvers[at]]);
      }
      for (const resolve of resolvers) resolve?.();
    }
    this.#bytes -= lines.length;
  }

  #lose(
    cause: WatershedError,
    records: string[],
    promises: (Promise<void> | undefined)[],
    resolvers: (Resolve | undefined)[],
  ): void {
    const error = new DeliveryError(cause, records.length, records);
    this.#lost += records.length;
    this.#firstLoss ??= cause;
    // `onError` has it too, so a call that is not awaited must not end the process.
    for (const stored of promises) stored?.catch(() => {});
    for (const resolve of resolvers) resolve?.(Promise.reject(error));
    try {
      this.#onError(error);
    } catch (thrown) {
      console.error(thrown);
    }
  }
}
