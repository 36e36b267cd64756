/** The shop's events, and its connection to Watershed. */

import { createTrackContext } from "watershed-client";

export interface Settings {
  WATERSHED_URL: string;
  WATERSHED_KEY?: string;
}

interface Events {
  Signup: { plan: "free" | "pro" };
  Activation: { item: string };
  Purchase: { total: number };
}

/** A context for one invocation. `ctx` keeps the invocation running until its events are sent. */
export const connect = (env: Settings, ctx: ExecutionContext | DurableObjectState, traceparent: string) =>
  createTrackContext<Events>({ url: env.WATERSHED_URL, key: env.WATERSHED_KEY, ctx, traceparent });
