/** The client of Watershed for Cloudflare Workers, Node.js and browsers. */

export type {
  AnalyticsResponse,
  Cohort,
  CohortOptions,
  CohortQuery,
  Field,
  Filter,
  Funnel,
  FunnelQuery,
  FunnelStep,
  Measure,
  Point,
  Step,
} from "./analytics.js";
export { $step } from "./analytics.js";
export { type BridgeOptions, StreamBridge } from "./bridge.js";
export { DeliveryError, WatershedError } from "./connection.js";
export { createTrackContext, type EventHandle, type TrackContext } from "./context.js";
export type { ContextOptions, Trigger } from "./invocation.js";
export type { Parameter, QueryOptions, SearchOptions } from "./reader.js";
export type * from "./records.js";
export type { Gap, SubscribeOptions, Subscription } from "./subscription.js";
