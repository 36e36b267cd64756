/** The shop's events, and its connection to Watershed. */

import { env } from "cloudflare:workers";
import { type ContextOptions, createTrackContext, type Identity } from "watershed-client";
import { joinTrace } from "watershed-client/workers";

interface Events {
  Signup: { plan: "free" | "pro" };
  Checkout: object;
  Purchase: { total: number };
  "Receipt Sent": object;
  "Cart Abandoned": object;
}

/** The trace and the user, which a request passes on to objects and queues. */
export interface Caller extends Identity {
  traceparent?: string | null;
}

export const connect = (ctx: ContextOptions["ctx"], { traceparent, userId, sessionId }: Caller) =>
  createTrackContext<Events>({
    url: env.WATERSHED_URL,
    key: env.WATERSHED_KEY,
    service: { name: "shop", version: env.RELEASE },
    tail: env.HAS_TAIL,
    background: true,
    ctx,
    traceparent: joinTrace(traceparent),
    userId,
    sessionId,
  });
