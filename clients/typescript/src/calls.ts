/** The calls that `joinTrace` has begun: requests, calls of objects, and messages. */

import type { Identity, Service } from "./records.js";

/** The part of a Worker's `tracing` that names the current span. */
export interface Tracing {
  getActiveSpan?(): { isTraced: boolean; spanContext?(): { traceId: string; spanId: string } } | undefined;
}

/** The facts that only the application knows of a call. */
export interface Notes {
  user?: Identity | undefined;
  service?: Service | undefined;
  route?: string;
  name?: string | undefined;
  durationMs?: number;
  error?: Exception;
}

export interface Exception {
  name?: string;
  message: string;
  stack?: string | undefined;
  /** The JSON of the error's own member of this name, which chooses its group. */
  fingerprint?: string | undefined;
}

export interface Call {
  traceparent: string;
  /** The span id of its caller. */
  parent?: string | undefined;
  notes: Notes;
}

/** The latest ones, by their `traceparent` and by that of the runtime's span in which they began. */
export const calls = new Map<string | undefined, Call>();

/** The W3C `traceparent` of a Worker's current span, if the runtime traces it. */
export function activeSpan(tracing: Tracing | undefined): string | undefined {
  const span = tracing?.getActiveSpan?.();
  const ids = span?.isTraced ? span.spanContext?.() : undefined;
  return ids && `00-${ids.traceId}-${ids.spanId}-01`;
}
