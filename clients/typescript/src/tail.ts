/** A Tail Worker: `export { default } from "watershed-client/tail"`. */

import { type BatchOptions, Outbox, TAIL } from "./outbox.js";

/** The variables of a Tail Worker. */
export interface TailEnv {
  WATERSHED_URL: string;
  WATERSHED_KEY?: string;
  WATERSHED_TENANT?: string;
  /** The service of scripts that the runtime does not name. */
  WATERSHED_SERVICE?: string;
}

type Context = NonNullable<BatchOptions["ctx"]>;

interface Script {
  scriptName?: string | null | undefined;
  scriptVersion?: unknown;
  entrypoint?: string | undefined;
  durableObjectId?: string | undefined;
}

interface StreamEvent {
  spanContext: { spanId?: string | undefined };
  event: Script & { type: string; spanId?: string };
}

/** Long invocations send their log lines and ended spans at this interval. */
const STREAM_INTERVAL_MS = 1000;
/** The most events that wait for the end of one span. Further ones are sent without it. */
const HELD_MAX = 1000;

function outboxOf(env: TailEnv, ctx: Context, flushInterval: number): Outbox {
  return new Outbox({
    url: env.WATERSHED_URL,
    key: env.WATERSHED_KEY,
    tenant: env.WATERSHED_TENANT,
    ctx,
    flushInterval,
  });
}

export default {
  tail(items: readonly Script[], env: TailEnv, ctx: Context): void {
    const outbox = outboxOf(env, ctx, 0);
    for (const item of items) outbox.add(TAIL, { ...item, scriptName: item.scriptName ?? env.WATERSHED_SERVICE });
  },

  /** A node joins the events that arrive together, so those of a span wait for its end. */
  tailStream(onset: StreamEvent, env: TailEnv, ctx: Context): (event: StreamEvent) => Promise<void> | undefined {
    const outbox = outboxOf(env, ctx, STREAM_INTERVAL_MS);
    const { scriptVersion, entrypoint, durableObjectId } = onset.event;
    const scriptName = onset.event.scriptName ?? env.WATERSHED_SERVICE;
    const script = { scriptName, scriptVersion, entrypoint, durableObjectId };
    const root: StreamEvent[] = [{ ...onset, event: { ...onset.event, scriptName } }];
    const open = new Map<string | undefined, StreamEvent[]>([[onset.event.spanId, root]]);
    const send = ([first, ...others]: StreamEvent[]) => outbox.add(TAIL, [{ ...first, script }, ...others]);

    return (next) => {
      const { type, spanId } = next.event;
      const held = type === "return" ? root : open.get(next.spanContext.spanId);
      if (type === "outcome") {
        send([...open.values(), next].flat());
        // `onError` has reported a loss.
        return outbox.flush().catch(() => {});
      }
      if (type === "spanOpen") {
        open.set(spanId, [next]);
      } else if (type === "spanClose") {
        open.delete(next.spanContext.spanId);
        send([...(held ?? []), next]);
      } else if (held && type !== "log" && (held.length < HELD_MAX || type === "return")) {
        held.push(next);
      } else {
        send([next]);
      }
      return undefined;
    };
  },
};
