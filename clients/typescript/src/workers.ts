/** One trace across Workers, Durable Objects, actions and events. */

import * as runtime from "cloudflare:workers";
import { activeSpan } from "./bridge.js";
import { randomHex } from "./outbox.js";

const TRACEPARENT = /^00-([0-9a-f]{32})-([0-9a-f]{16})-[0-9a-f]{2}$/;

/**
 * Returns the `traceparent` of this invocation, for its events and for the objects that it calls. Call it once for each
 * invocation, with the request or with the caller's `traceparent`.
 *
 * The items of `tail()` and Logpush have no ids, so this writes them in a debug line, which a node reads and leaves out
 * of the log. Where the runtime traces the invocation, its ids are used.
 */
export function joinTrace(caller?: string | { headers: { get(name: string): string | null } } | null): string {
  const sent = typeof caller === "string" ? caller : caller?.headers.get("traceparent");
  const [, trace = randomHex(16), parent] = TRACEPARENT.exec(sent ?? "") ?? [];
  const own = activeSpan(runtime.tracing) ?? `00-${trace}-${randomHex(8)}-01`;
  console.debug(`watershed-trace ${own}${parent && own.includes(trace) ? ` ${parent}` : ""}`);
  return own;
}
