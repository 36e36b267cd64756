/** The debug lines by which an application tells its Tail Worker and the node of its calls. */

import type { Call, Notes } from "./calls.js";

const MARK = /^watershed-(trace|note) (-|00-\w+-\w+-\w+) ?(.*)$/s;

/** The name of a span of the runtime that only ties its children to the call of the last mark. */
export const CALL_SPAN = "watershed-call";

/** The call to which a reader attributes the next line. */
export let marked: Call | undefined;

export function announce(call: Call): void {
  marked = call;
  console.debug(`watershed-trace ${call.traceparent}${call.parent ? ` ${call.parent}` : ""}`);
}

/** Without a call, the notes are about the invocation. */
export function note(call: Call | undefined, notes: Notes): void {
  marked = call;
  console.debug(`watershed-note ${call?.traceparent ?? "-"} ${JSON.stringify(notes)}`);
}

/** The mark among the arguments of a line. `wrangler dev` puts the name of the Worker first. */
export function readMark(level: unknown, message: unknown): (Call & { isStart: boolean }) | undefined {
  const text = level === "debug" && Array.isArray(message) && message.length <= 2 && message.at(-1);
  const [, kind, traceparent, rest = ""] = (typeof text === "string" && MARK.exec(text)) || [];
  if (!traceparent) return undefined;
  if (kind === "trace") return { isStart: true, traceparent, parent: rest || undefined, notes: {} };
  try {
    return { isStart: false, traceparent, notes: JSON.parse(rest) };
  } catch {
    // The runtime has cut it. It stays a line.
    return undefined;
  }
}
