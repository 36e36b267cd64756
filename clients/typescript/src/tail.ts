/** A Tail Worker: `export { default } from "watershed-client/tail"`. */

import { TAIL } from "./outbox.js";
import { type BatchOptions, Sender } from "./sender.js";
import { type Script, Stream, type StreamEvent } from "./stream.js";

/** The variables of a Tail Worker. */
export interface TailEnv {
  WATERSHED_URL: string;
  WATERSHED_KEY?: string;
  WATERSHED_TENANT?: string;
  /** The service of scripts that the runtime does not name. */
  WATERSHED_SERVICE?: string;
}

type Context = NonNullable<BatchOptions["ctx"]>;

/** Long invocations send their log lines and ended spans at this interval. */
const STREAM_INTERVAL_MS = 1000;

function senderOf(env: TailEnv, ctx: Context, flushInterval: number): Sender {
  return new Sender({
    url: env.WATERSHED_URL,
    key: env.WATERSHED_KEY,
    tenant: env.WATERSHED_TENANT,
    ctx,
    flushInterval,
  });
}

export default {
  tail(items: readonly Script[], env: TailEnv, ctx: Context): void {
    const sender = senderOf(env, ctx, 0);
    for (const item of items) sender.add(TAIL, { ...item, scriptName: item.scriptName ?? env.WATERSHED_SERVICE });
  },

  tailStream(onset: StreamEvent, env: TailEnv, ctx: Context): (event: StreamEvent) => Promise<void> | undefined {
    const sender = senderOf(env, ctx, STREAM_INTERVAL_MS);
    const { scriptVersion, entrypoint, durableObjectId } = onset.event;
    const scriptName = onset.event.scriptName ?? env.WATERSHED_SERVICE;
    const script = { scriptName, scriptVersion, entrypoint, durableObjectId };
    const send = ([first, ...others]: object[]) => sender.add(TAIL, [{ ...first, script }, ...others]);
    const stream = new Stream({ ...onset, event: { ...onset.event, scriptName } }, env.WATERSHED_URL, send);
    return (next) => {
      stream.add(next);
      // `onError` has reported a loss.
      return next.event.type === "outcome" ? sender.flush().catch(() => {}) : undefined;
    };
  },
};
