/** The records that a node accepts and returns. */

/** A `Date`, RFC 3339 text, or milliseconds since 1970. */
export type Time = Date | string | number;

export type EventType = "trace" | "metric" | "log" | "cdc" | "track" | "page" | "vital" | "replay" | "tail" | "snippet";

/** The user that events belong to. */
export interface Identity {
  userId?: string | number | undefined;
  /** The device or browser. */
  anonymousId?: string | undefined;
  sessionId?: string | undefined;
}

/** The application that events come from. */
export interface Service {
  name?: string | undefined;
  /** Its release. */
  version?: string | undefined;
  environment?: string | undefined;
}

/** The parts of a `track` or `identify` call that are not properties. */
export interface MessageOptions extends Identity {
  /** Calls with the same id within ten minutes are stored once. */
  id?: string | undefined;
  timestamp?: Time | undefined;
  traceparent?: string | undefined;
}

/** An event by the names of the columns of `events`. Other members are stored in `attributes`. */
export interface UnifiedEvent {
  event_type: EventType;
  event_name: string;
  /** Events with the same id within ten minutes are stored once. */
  id?: string | undefined;
  timestamp?: Time | undefined;
  actor_id?: string | undefined;
  anonymous_id?: string | undefined;
  session_id?: string | undefined;
  trace_id?: string | undefined;
  parent_id?: string | undefined;
  [column: string]: unknown;
}

interface DomainRecord {
  verb: string;
  /** The user or system that acted. */
  actor?: string | number | undefined;
  actorType?: string | undefined;
  sessionId?: string | undefined;
  traceparent?: string | undefined;
  traceId?: string | undefined;
  parentId?: string | undefined;
}

/** A fact about a resource. */
export interface DomainEvent extends DomainRecord {
  /** Identifies the event within its `source`. */
  id?: string | number | undefined;
  /** The resource, such as `carts/7`. */
  source?: string | undefined;
  sourceType?: string | undefined;
  /** The action that caused it. */
  actionId?: string | number | undefined;
  timestamp?: Time | undefined;
  createdAt?: Time | undefined;
  data?: unknown;
  bizStep?: string | undefined;
  disposition?: string | undefined;
  bizTransaction?: string | undefined;
  bizLocation?: string | undefined;
  readPoint?: string | undefined;
}

/** A command that has ended. It is stored as a span. */
export interface Action extends DomainRecord {
  /** Identifies the action within its `target`, and is its span id. */
  id?: string | number | undefined;
  status: "completed" | "failed";
  /** The resource, as `TYPE/ID`. */
  target?: string | undefined;
  startedAt?: Time | undefined;
  completedAt?: Time | undefined;
  durationMs?: number | undefined;
  /** An `Error` gets an error group. */
  error?: unknown;
  durability?: "send" | "try" | "do" | undefined;
  workflowId?: string | undefined;
  requestId?: string | undefined;
  inputVersion?: number | undefined;
  input?: unknown;
  output?: unknown;
}

/** A row of a result. Null values are left out. */
export type Row = Record<string, unknown>;

/** An event of a subscription. JSON columns are values, and times are microseconds since 1970. */
export interface StoredEvent extends Row {
  _shard: number;
  _seq: number;
  id: string;
  event_type: EventType;
  event_name: string;
  timestamp: number;
}
