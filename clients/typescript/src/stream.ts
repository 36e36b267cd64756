/**
 * Prepares the events of one streamed invocation for a node, which keeps nothing between requests.
 *
 * The events of a span wait for its end, and all move from the runtime's trace to that of their call.
 */

import type { Call } from "./calls.js";
import { CALL_SPAN, readMark } from "./marks.js";
import { randomHex } from "./platform.js";

export interface Script {
  scriptName?: string | null | undefined;
  scriptVersion?: unknown;
  entrypoint?: string | undefined;
  durableObjectId?: string | undefined;
}

export interface StreamEvent {
  invocationId?: string;
  timestamp?: unknown;
  spanContext: { traceId?: string | undefined; spanId?: string | undefined };
  event: Script & {
    type: string;
    spanId?: string | undefined;
    name?: string | undefined;
    level?: string;
    message?: unknown;
    info?: unknown;
    outcome?: string;
  };
}

/** A call with the ids of its span. */
interface Placed extends Omit<Call, "traceparent"> {
  traceId: string | undefined;
  spanId: string | undefined;
  timestamp: unknown;
}

interface Span {
  first: StreamEvent;
  others: StreamEvent[];
  parent?: Span | undefined;
  call?: Placed | undefined;
}

/** The most events that wait for the end of one span, and the most calls. Further ones are sent without it. */
const HELD_MAX = 1000;
/** The time for which the first events wait for `joinTrace`. */
const START_MS = 1000;
/** A span has all that these events say. */
const PARTS = ["spanOpen", "spanClose", "spanUpdate", "spanLinks", "attributes", "return"];
const SENDING = /\/v1\/(batch|events|actions|tail)$/;

export class Stream {
  readonly #root: Span;
  readonly #url: string;
  readonly #send: (events: object[]) => void;
  readonly #open = new Map<string | undefined, Span>();
  /** The runtime's own view of the invocation. */
  readonly #base: Placed;
  readonly #calls = new Map<string, Placed>();
  #current: Placed | undefined;
  #thrower: Placed | undefined;
  #early: (() => void)[] | undefined = [];
  readonly #timer = setTimeout(() => this.#start(), START_MS);

  /** `url` is that of the node. */
  constructor(onset: StreamEvent, url: string, send: (events: object[]) => void) {
    const { spanContext, event, timestamp } = onset;
    this.#root = { first: onset, others: [] };
    this.#base = {
      traceId: spanContext.traceId,
      spanId: event.spanId,
      parent: spanContext.spanId,
      timestamp,
      notes: {},
    };
    this.#url = new URL(url).href;
    this.#send = send;
  }

  add(next: StreamEvent): void {
    const { type, spanId, level, message } = next.event;
    const span = this.#open.get(next.spanContext.spanId);
    const mark = type === "log" && readMark(level, message);
    if (mark) {
      this.#mark(mark, next);
    } else if (type === "outcome") {
      this.#end(next);
    } else if (type === "spanOpen") {
      const parent = next.event.name === CALL_SPAN ? undefined : span;
      this.#open.set(spanId, { first: next, others: [], parent, call: this.#callOf(parent) });
    } else if (type === "spanClose" && span) {
      this.#open.delete(next.spanContext.spanId);
      this.#soon(() => this.#sendSpan(span, next));
    } else {
      const isOfRoot = type === "return" || next.spanContext.spanId === this.#base.spanId;
      const held = (isOfRoot ? this.#root : span)?.others;
      if (type === "exception" && isOfRoot) {
        this.#thrower ??= [...this.#calls.values()].findLast((call) => call.notes.error?.message === message);
      }
      if (held && type !== "log" && (held.length < HELD_MAX || type === "return")) held.push(next);
      else this.#soon(() => this.#sendAlone(next, span));
    }
  }

  #mark({ isStart, traceparent, parent, notes }: Call & { isStart: boolean }, line: StreamEvent): void {
    const [, traceId, spanId] = traceparent.split("-");
    const moved = { traceId, spanId, parent, timestamp: line.timestamp, notes: { ...this.#base.notes } };
    if (isStart && this.#calls.size < HELD_MAX) {
      this.#calls.set(traceparent, spanId === line.spanContext.spanId ? this.#base : moved);
    }
    // The runtime reports the lines of an object's concurrent calls with the call that arrived last.
    const known = this.#calls.get(traceparent);
    if (spanId) this.#current = known ?? moved;
    Object.assign((this.#current ?? this.#base).notes, notes);
    if (spanId && !known && notes?.error) {
      // Its own invocation does not know of its failure, which becomes a span below it.
      const { durationMs, ...others } = moved.notes;
      this.#sendCall({ ...moved, spanId: randomHex(8), parent: spanId, notes: others }, line);
    }
    if (isStart) this.#start();
  }

  #soon(send: () => void): void {
    if (!this.#early) send();
    else if (this.#early.push(send) === HELD_MAX) this.#start();
  }

  #start(): void {
    clearTimeout(this.#timer);
    for (const send of this.#early ?? []) send();
    this.#early = undefined;
  }

  #callOf(span: Span | undefined): Placed | undefined {
    return span?.call ?? this.#current;
  }

  /** Bookkeeping. In the runtime's own trace, the invocation that is called may be a child of `jsRpcCall`. */
  #isHidden({ first }: Span, call: Placed): boolean {
    const { name } = first.event;
    return name === CALL_SPAN || name === "jsRpcSession" || (name === "jsRpcCall" && call !== this.#base);
  }

  /** The id of a span, or of its nearest ancestor that is stored. */
  #visible(span: Span | undefined, call: Placed): string | undefined {
    if (!span) return call.spanId;
    return this.#isHidden(span, call) ? this.#visible(span.parent, call) : span.first.event.spanId;
  }

  #isOfClient({ first, others }: Span): boolean {
    const attributes = others.flatMap(({ event }) => (Array.isArray(event.info) ? event.info : []));
    const url = `${attributes.find(({ name }) => name === "url.full")?.value}`;
    return first.event.name === "fetch" && url.startsWith(this.#url) && SENDING.test(url);
  }

  #sendAlone(event: StreamEvent, span: Span | undefined): void {
    const call = this.#callOf(span) ?? this.#base;
    this.#send([{ ...placed(event, call, this.#visible(span, call)), part: undefined }]);
  }

  #sendSpan(span: Span, last: StreamEvent): void {
    const call = this.#callOf(span) ?? this.#base;
    if (this.#isOfClient(span)) return;
    if (this.#isHidden(span, call)) {
      for (const other of span.others) if (!PARTS.includes(other.event.type)) this.#sendAlone(other, span);
    } else {
      const others = [...span.others, last].map((other) => placed(other, call, span.first.event.spanId));
      this.#send([placed(span.first, call, this.#visible(span.parent, call)), ...others]);
    }
  }

  /** The invocation is the span of one of its calls. Each further message is a request too, and any other call a part. */
  #end(outcome: StreamEvent): void {
    this.#start();
    const close = { ...outcome, event: { ...outcome.event, type: "spanClose" } };
    for (const span of this.#open.values()) this.#sendSpan(span, close);
    const { first, others } = this.#root;
    const isBatch = (first.event.info as { type?: string } | undefined)?.type === "queue";
    const all = [...new Set(this.#calls.values())];
    const own = (isBatch ? (this.#thrower ?? all.at(-1)) : all[0]) ?? this.#base;
    const onset = { ...this.#opening(own, first.event), timestamp: (isBatch ? own : first).timestamp };
    this.#send([onset, ...[...others, outcome].map((other) => placed(other, own, own.spanId))]);
    for (const call of all) if (call !== own) this.#sendCall(call, outcome, isBatch ? first.event : undefined);
  }

  #opening(call: Placed, event: StreamEvent["event"]) {
    const first = { ...this.#root.first, event: { ...event, spanId: call.spanId } };
    return { ...placed(first, call, call.parent), timestamp: call.timestamp, notes: call.notes };
  }

  /** A span that ends with `last`. With an `onset` it is a request. */
  #sendCall(call: Placed, last: StreamEvent, onset?: StreamEvent["event"]): void {
    const start = this.#opening(call, onset ?? { type: "spanOpen", name: call.notes.name ?? "invocation" });
    const end = placed({ ...last, event: { type: "outcome", outcome: "ok" } }, call, call.spanId);
    const invocationId = `${start.invocationId}-${call.spanId}`;
    this.#send([start, end].map((one) => ({ ...one, invocationId, part: true })));
  }
}

/** An event within a span of a call. */
function placed(event: StreamEvent, { traceId, notes: { user, service } }: Placed, spanId: string | undefined) {
  const part = PARTS.includes(event.event.type) || undefined;
  return { ...event, spanContext: { ...event.spanContext, traceId, spanId }, notes: { user, service }, part };
}
