/** One client's use of an outbox: how long its calls wait, and who hears of its losses. */

import type { Resolve } from "./batch.js";
import { DeliveryError, type WatershedError } from "./connection.js";
import { type Defaults, Outbox, type OutboxOptions } from "./outbox.js";
import { isWorker } from "./platform.js";

export interface BatchOptions extends OutboxOptions {
  /**
   * For handlers of requests. A call waits at most a second, and not at all while the node is known to be down.
   * It never rejects: the events are sent in `waitUntil`, and `onError` receives a loss.
   */
  background?: boolean | undefined;
  /** Receives the events that could not be delivered. The default is `console.error`. */
  onError?: ((error: DeliveryError) => void) | undefined;
}

/** Whether an `onError` is running. */
export let isReporting = false;

/** The latest client of each invocation and object. Sharing its outbox keeps the order of events, and saves subrequests. */
const shared = new WeakMap<object, Sender>();

/** Clients share an outbox only if these are equal. */
const SETTINGS = [
  "url",
  "key",
  "tenant",
  "fetch",
  "maxRetries",
  "retryDelay",
  "exponentialBackoff",
  "batchSize",
  "batchBytes",
  "flushInterval",
  "bufferBytes",
  "timeout",
] as const;

let lastResolve: Resolve;
function keepResolve(resolve: Resolve): void {
  lastResolve = resolve;
}

export class Sender {
  readonly #outbox: Outbox;
  readonly #options: BatchOptions;
  #lost = 0;
  #firstLoss: WatershedError | undefined;

  constructor(options: BatchOptions) {
    const last = options.ctx && shared.get(options.ctx);
    this.#options = { ...options };
    this.#outbox =
      last && SETTINGS.every((name) => last.#options[name] === options[name]) ? last.#outbox : new Outbox(options);
    if (isWorker && options.ctx) shared.set(options.ctx, this);
  }

  /** Adds a record, with the members of `defaults` that it lacks. Resolves when there is space for more. */
  add(path: string, record: object, defaults?: Defaults): Promise<void> {
    this.#outbox.add(this, path, record, defaults);
    return this.#bounded(this.#outbox.space());
  }

  /** Sends a record without waiting for others. Resolves when it is stored. */
  deliver(path: string, record: object, defaults?: Defaults): Promise<void> {
    if (this.#options.background && this.#outbox.isSparing()) return this.add(path, record, defaults);
    const stored = new Promise<void>(keepResolve);
    this.#outbox.add(this, path, record, defaults, stored, lastResolve);
    return this.#bounded(stored);
  }

  async flush(): Promise<void> {
    await this.#bounded(this.#outbox.flush());
    const [lost, cause] = [this.#lost, this.#firstLoss];
    this.#lost = 0;
    this.#firstLoss = undefined;
    if (cause && !this.#options.background) throw new DeliveryError(cause, lost);
  }

  lose(cause: WatershedError, records: string[]): DeliveryError {
    const error = new DeliveryError(cause, records.length, records);
    this.#lost += records.length;
    this.#firstLoss ??= cause;
    isReporting = true;
    try {
      this.#options.onError ? this.#options.onError(error) : console.error(error.message);
    } catch (thrown) {
      console.error(thrown);
    }
    isReporting = false;
    return error;
  }

  #bounded(work: Promise<void>): Promise<void> {
    return this.#options.background ? this.#outbox.briefly(work) : work;
  }
}
