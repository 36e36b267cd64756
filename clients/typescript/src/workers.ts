/** One trace across Workers, Durable Objects, queues, actions and events. */

import * as runtime from "cloudflare:workers";
import { activeSpan, calls } from "./calls.js";
import { announce } from "./marks.js";
import { randomHex } from "./platform.js";

const TRACEPARENT = /^00-(?!0+-)([0-9a-f]{32})-(?!0+-)([0-9a-f]{16})-[0-9a-f]{2}$/;
/** A context looks its call up when it is created, so only the latest are needed. */
const CALLS_MAX = 2000;

/**
 * Returns the `traceparent` of this invocation, for its events and for the objects that it calls. Call it once for each
 * invocation, or for each message of a queue's batch, with the request or with the caller's `traceparent`.
 *
 * It writes the ids in a debug line, which a node reads from the tail and leaves out of the log.
 */
export function joinTrace(caller?: string | { headers: { get(name: string): string | null } } | null): string {
  const sent = typeof caller === "string" ? caller : caller?.headers?.get("traceparent");
  const [, trace, parent] = TRACEPARENT.exec(sent ?? "") ?? [];
  const active = activeSpan(runtime.tracing);
  // The runtime's ids also join the invocations that do not call this.
  const isUsable = active !== undefined && !calls.has(active) && active.includes(trace ?? "");
  const traceparent = isUsable ? active : `00-${trace ?? randomHex(16)}-${randomHex(8)}-01`;
  const call = { traceparent, parent, notes: {} };
  calls.set(traceparent, call).set(active ?? traceparent, call);
  for (const oldest of calls.keys()) if (calls.size <= CALLS_MAX || !calls.delete(oldest)) break;
  announce(call);
  return traceparent;
}
