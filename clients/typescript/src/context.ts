/** `$`: events by their names, queries and subscriptions. */

import type { AnyProperties, CohortOptions, CohortQuery, FunnelQuery, Measures, Step } from "./analytics.js";
import { cohort, funnel, measures } from "./analytics.js";
import { StreamBridge, traceparentOf } from "./bridge.js";
import { Connection } from "./connection.js";
import { type ContextOptions, Invocation, type Trigger } from "./invocation.js";
import { type Parameter, type QueryOptions, type SearchOptions, search, sql } from "./reader.js";
import type { Identity, MessageOptions, Row } from "./records.js";
import { type SubscribeOptions, Subscription } from "./subscription.js";

/** The events of an application that declares none. */
export type AnyEvents = Record<string, AnyProperties>;

type Arguments<P> = [properties: P & Identity, options?: MessageOptions];

/** Call it to send the event. The promise resolves when the event is stored. */
export interface EventHandle<P> extends Measures<P> {
  (...call: Record<never, never> extends P ? Partial<Arguments<P>> : Arguments<P>): Promise<void>;
}

export type Track<Events> = { readonly [Name in keyof Events]: EventHandle<Events[Name]> } & {
  funnel(steps: readonly ((keyof Events & string) | "*" | Step<(keyof Events & string) | "*">)[]): FunnelQuery;
  cohort(options: CohortOptions<keyof Events & string>): CohortQuery;
};

export interface TrackContext<Events = AnyEvents>
  extends Pick<StreamBridge, "identify" | "sendUnified" | "sendEvent" | "sendAction" | "flush"> {
  /** The events by their names, and funnels and cohorts of them. */
  readonly track: Track<Events>;
  /** The same as `track[name]`, also for the names `funnel`, `cohort`, `then` and `toJSON`. */
  event<Name extends keyof Events & string>(name: Name): EventHandle<Events[Name]>;
  /** The trace and the parent of its events, to pass on to objects, queues and other services. */
  readonly traceparent: string | undefined;
  /** In a Worker, names the route of the request, such as `/posts/:slug`. */
  route(pattern: string): void;
  /** In a Worker, runs the handler of a request or a message, and reports its duration, lines and exception. */
  observe<Result>(trigger: Trigger, work: () => Result): Promise<Awaited<Result>>;
  /** Runs a statement, with values for `$1`, `$2`, … */
  sql<T = Row>(statement: string, parameters?: readonly Parameter[], options?: QueryOptions): Promise<T[]>;
  /** The newest events that match a search, such as `level:error "timed out"`. */
  search<T = Row>(text: string, options?: SearchOptions): Promise<T[]>;
  /** Connects at once. Iterate over it, or close it. */
  subscribe(options?: SubscribeOptions): Subscription;
}

/** Events beyond this number are created for each use, so that names from users cannot fill the memory. */
const HANDLES_MAX = 1000;

/** `Events` maps the name of each event to the type of its properties. */
export function createTrackContext<Events = AnyEvents>(options: ContextOptions): TrackContext<Events> {
  const [bridge, connection] = [new StreamBridge(options), new Connection(options)];
  const invocation = new Invocation(options);
  const handles = new Map<string, EventHandle<AnyProperties>>();
  const event = (name: string): EventHandle<AnyProperties> => {
    const known = handles.get(name);
    if (known) return known;
    const send = (properties?: AnyProperties, more?: MessageOptions) => bridge.track(name, properties, more);
    const handle = Object.assign(send, measures(connection, name));
    if (handles.size < HANDLES_MAX) handles.set(name, handle);
    return handle;
  };
  const reports = {
    funnel: (steps: readonly (string | Step)[]) => funnel(connection, steps),
    cohort: (options: CohortOptions<string>) => cohort(connection, options),
  };
  const track = new Proxy(reports, {
    get(_, name) {
      if (name === "funnel" || name === "cohort") return reports[name];
      // `await` and `JSON.stringify` look for these.
      return typeof name === "symbol" || name === "then" || name === "toJSON" ? undefined : event(name);
    },
  });
  return {
    track: track as Track<Events>,
    event: event as TrackContext<Events>["event"],
    get traceparent() {
      return traceparentOf(options);
    },
    route: (route) => invocation.note({ route }),
    observe: (trigger, work) => invocation.observe(trigger, work),
    identify: (...call) => bridge.identify(...call),
    sendUnified: (record) => bridge.sendUnified(record),
    sendEvent: (record) => bridge.sendEvent(record),
    sendAction: (record) => bridge.sendAction(record),
    flush: () => bridge.flush(),
    sql: (...call) => sql(connection, ...call),
    search: (...call) => search(connection, ...call),
    subscribe: (filters = {}) => new Subscription(connection, filters),
  };
}
