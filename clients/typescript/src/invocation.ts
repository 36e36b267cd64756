/** Reports the user, route, duration and failure of a call: to the tail, or without one in the form of a tail's events. */

import { type BridgeOptions, traceparentOf } from "./bridge.js";
import { type Call, calls, type Exception, type Notes } from "./calls.js";
import { Writer } from "./json.js";
import { watchLines } from "./lines.js";
import { CALL_SPAN, marked, note } from "./marks.js";
import { TAIL } from "./outbox.js";
import { builtIn, isWorker, randomHex } from "./platform.js";
import { Sender } from "./sender.js";

export interface ContextOptions extends BridgeOptions {
  /** Set it to false in a Worker without a Tail Worker or Logpush: `observe` then sends requests and lines itself. */
  tail?: boolean | undefined;
}

/** A request, the batch of a message, the controller of a schedule, or a name such as `Cart.add`. */
export type Trigger =
  | { url: string; method: string; headers: { get(name: string): string | null }; cf?: unknown }
  | { queue: string }
  | { cron: string }
  | string;

interface Runtime {
  tracing?: { enterSpan?<Result>(name: string, work: () => Result): Result };
}

/** Those that have a column. */
const HEADERS = ["user-agent", "referer", "content-type"];

function infoOf(trigger: Trigger): object {
  if (typeof trigger === "string") return { type: trigger };
  if ("queue" in trigger) return { type: "queue", queueName: trigger.queue };
  if ("cron" in trigger) return { type: "scheduled", cron: trigger.cron };
  const headers = Object.fromEntries(HEADERS.map((name) => [name, trigger.headers.get(name)]));
  return { type: "fetch", url: trigger.url, method: trigger.method, headers, cfJson: trigger.cf };
}

/** A value that has JSON. */
function printable(value: unknown): unknown {
  try {
    if (value instanceof Error || value === undefined) return `${value}`;
    new Writer().line([value]);
    return value;
  } catch {
    return Object.prototype.toString.call(value);
  }
}

/** The stack trace, with those of its cause or of the errors that it joins. */
function stackOf({ stack, cause, errors }: Error & { errors?: unknown }, left = 4): string | undefined {
  const inner = [cause, errors]
    .flat()
    .slice(0, left)
    .filter((one) => one instanceof Error);
  return stack && [stack, ...inner.map((one) => stackOf(one, left - 1))].join("\n  [cause]: ");
}

function exceptionOf(thrown: unknown): Exception {
  if (thrown instanceof Error) {
    const { name, message, fingerprint }: Error & { fingerprint?: unknown } = thrown;
    const parts = [fingerprint].flat().filter((part) => typeof part === "string" || typeof part === "number");
    return { name, message, stack: stackOf(thrown), fingerprint: parts.length ? JSON.stringify(parts) : undefined };
  }
  return {
    name: "Error",
    message: typeof thrown === "object" ? Object.prototype.toString.call(thrown) : String(thrown),
  };
}

export class Invocation {
  readonly #options: ContextOptions;
  readonly #call: Call | undefined;
  readonly #notes: Notes;

  constructor(options: ContextOptions) {
    const { userId, anonymousId, sessionId, service, traceparent } = options;
    this.#options = options;
    // A function may work only later.
    this.#call = typeof traceparent === "function" ? undefined : calls.get(traceparentOf(options));
    this.#notes = this.#call?.notes ?? {};
    const hasUser = (userId ?? anonymousId ?? sessionId) != null;
    const user = { userId: userId?.toString(), anonymousId, sessionId };
    if (hasUser || service) this.note({ ...(hasUser && { user }), ...(service && { service }) });
  }

  note(notes: Notes): void {
    Object.assign(this.#notes, notes);
    this.#mark(notes);
  }

  /** A mark repeats the user and the service, because the earlier ones of a concurrent call may be in another item. */
  #mark(notes?: Notes): void {
    const { user, service } = this.#notes;
    if (isWorker && this.#options.tail !== false) note(this.#call, { user, service, ...notes });
  }

  /** The messages of a batch share one invocation, so the runtime's spans need a parent that tells them apart. */
  #enter<Result>(trigger: Trigger, work: () => Result): Result {
    const isMessage = typeof trigger === "object" && "queue" in trigger && this.#options.traceparent;
    const tracing = isMessage ? builtIn<Runtime>("cloudflare:workers")?.tracing : undefined;
    if (marked !== this.#call) this.#mark();
    return tracing?.enterSpan ? tracing.enterSpan(CALL_SPAN, () => work()) : work();
  }

  async observe<Result>(trigger: Trigger, work: () => Result): Promise<Awaited<Result>> {
    const [start, report] = [Date.now(), this.#options.tail === false ? this.#reporter(trigger) : undefined];
    const end: Notes = { name: typeof trigger === "string" ? trigger : undefined };
    let status: number | undefined;
    try {
      const beforeLine = report?.line ?? (() => marked !== this.#call && this.#mark());
      const result = await watchLines(beforeLine, () => this.#enter(trigger, work));
      if (result instanceof Response) status = result.status;
      return result;
    } catch (thrown) {
      end.error = exceptionOf(thrown);
      throw thrown;
    } finally {
      end.durationMs = Date.now() - start;
      this.#mark(end);
      report?.end(start, status, end);
    }
  }

  #reporter(trigger: Trigger) {
    const [sender, invocationId, notes] = [new Sender(this.#options), randomHex(16), this.#notes];
    const [, traceId = invocationId, given] =
      (this.#call?.traceparent ?? traceparentOf(this.#options))?.split("-") ?? [];
    const [spanId, parent] = this.#call ? [given, this.#call.parent] : [randomHex(8), given];
    let sequence = 0;
    const record = (event: object, more?: object) => ({
      invocationId,
      sequence: sequence++,
      timestamp: Date.now(),
      spanContext: { traceId, spanId },
      event,
      ...more,
    });
    return {
      line(level: string, values: unknown[]) {
        const errorInfo = values.filter((value) => value instanceof Error).map(exceptionOf);
        sender.add(TAIL, record({ type: "log", level, message: values.map(printable), errorInfo }, { notes }));
      },
      end(timestamp: number, statusCode: number | undefined, end: Notes) {
        const first = { timestamp, spanContext: { traceId, spanId: parent }, notes: { ...notes, ...end }, part: true };
        sender.add(TAIL, [
          record({ type: "onset", spanId, info: infoOf(trigger) }, first),
          record({ type: "return", info: { statusCode } }, { part: true }),
          record({ type: "outcome", outcome: "ok" }, { part: true }),
        ]);
      },
    };
  }
}
