/** Sends events in batches. */

import { activeSpan, calls, type Tracing } from "./calls.js";
import { SEGMENT } from "./outbox.js";
import { randomHex } from "./platform.js";
import type { Action, DomainEvent, Identity, MessageOptions, Service, UnifiedEvent } from "./records.js";
import { type BatchOptions, Sender } from "./sender.js";

export interface BridgeOptions extends BatchOptions, Identity {
  ctx?: (NonNullable<BatchOptions["ctx"]> & { tracing?: Tracing }) | undefined;
  /** The trace and the parent of events that name none. The default is the span that `ctx` has, if any. */
  traceparent?: string | (() => string | undefined) | undefined;
  /** The service, release and environment of all events. */
  service?: Service | undefined;
}

export function traceparentOf({ traceparent, ctx }: BridgeOptions): string | undefined {
  const given = typeof traceparent === "function" ? traceparent() : traceparent;
  if (given != null) return given;
  const active = activeSpan(ctx?.tracing);
  return calls.get(active)?.traceparent ?? active;
}

/** JSON leaves these members of an `Error` out, and the others may refer to anything. */
const exceptionOf = ({ name, message, stack, code, cause }: Error & { code?: unknown }) => ({
  name,
  message,
  stack,
  code,
  cause: cause === undefined ? cause : `${cause}`,
});

/**
 * Buffers events and sends them in order. Each gets its id and its time once, so that a retry is stored once.
 *
 * The promises of `sendUnified`, `sendEvent` and `sendAction` resolve when there is space for more, and never reject.
 * `flush` and `onError` report the events that were lost.
 */
export class StreamBridge {
  readonly #sender: Sender;
  readonly #options: BridgeOptions;
  #idPrefix: string | undefined;
  #ids = 0;

  constructor(options: BridgeOptions) {
    this.#sender = new Sender(options);
    this.#options = options;
  }

  /** Sends an event by the names of its columns. */
  sendUnified(event: UnifiedEvent): Promise<void> {
    return this.#sender.add("/v1/events", event, this.#columns(event, traceparentOf(this.#options)));
  }

  /** Sends a domain event. */
  sendEvent(event: DomainEvent): Promise<void> {
    const timestamp = event.createdAt == null ? Date.now() : undefined;
    return this.#sender.add("/v1/events", event, this.#defaults(event, timestamp, undefined));
  }

  /** Sends an action that has ended. */
  sendAction(action: Action): Promise<void> {
    const { error, completedAt, durationMs } = action;
    // Without times, it has just ended.
    const startedAt = completedAt == null ? Date.now() - (durationMs ?? 0) : undefined;
    const record = error instanceof Error ? { ...action, error: exceptionOf(error) } : action;
    return this.#sender.add("/v1/actions", record, this.#defaults(action, undefined, startedAt));
  }

  /** Sends an event of a user without waiting for others. Resolves when it is stored, and rejects if it is lost. */
  track(
    event: string,
    properties: Identity & Record<string, unknown> = {},
    options: MessageOptions = {},
  ): Promise<void> {
    const { userId, anonymousId, sessionId, ...rest } = properties;
    return this.#sendMessage(event, rest, { userId, anonymousId, sessionId }, options);
  }

  /** Sets the traits of a user, and links the `anonymousId` to them. Resolves like `track`. */
  identify(userId: string | number, traits: object = {}, options: MessageOptions = {}): Promise<void> {
    return this.#sendMessage(undefined, traits, { userId }, options);
  }

  /** Sends all that is buffered. Rejects with a `DeliveryError` if events were lost since the last call. */
  flush(): Promise<void> {
    return this.#sender.flush();
  }

  #nextId(): string {
    // A Worker has no random numbers before its first request.
    this.#idPrefix ??= `${randomHex(12)}-`;
    return this.#idPrefix + this.#ids++;
  }

  /** The defaults of a domain event or an action. */
  #defaults(record: DomainEvent | Action, timestamp: number | undefined, startedAt: number | undefined) {
    const { userId, sessionId, service } = this.#options;
    const traceparent = record.traceId ? undefined : traceparentOf(this.#options);
    return { id: this.#nextId(), timestamp, startedAt, actor: userId, sessionId, traceparent, service };
  }

  /** The defaults of an event by columns. */
  #columns(event: UnifiedEvent, traceparent: string | undefined) {
    const { userId, anonymousId, sessionId, service } = this.#options;
    const ids = event.trace_id ? undefined : traceparent?.split("-");
    return {
      id: this.#nextId(),
      timestamp: Date.now(),
      actor_id: userId?.toString(),
      anonymous_id: anonymousId,
      session_id: sessionId,
      trace_id: ids?.[1],
      parent_id: ids?.[2],
      service_name: service?.name,
      service_version: service?.version,
      resource_ns: service?.environment,
    };
  }

  /** Without `event`, the message is an `identify` call. */
  #sendMessage(event: string | undefined, values: object, own: Identity, options: MessageOptions): Promise<void> {
    const userId = own.userId ?? options.userId ?? this.#options.userId;
    const anonymousId = own.anonymousId ?? options.anonymousId ?? this.#options.anonymousId;
    const sessionId = own.sessionId ?? options.sessionId ?? this.#options.sessionId;
    const { id = this.#nextId(), timestamp = Date.now(), traceparent = traceparentOf(this.#options) } = options;
    if (event !== undefined && userId == null && anonymousId == null) {
      // Segment's format needs a user.
      const native: UnifiedEvent = {
        event_type: "track",
        event_name: event,
        id,
        timestamp,
        properties: values,
        session_id: sessionId,
      };
      return this.#sender.deliver("/v1/events", native, this.#columns(native, traceparent));
    }
    const { service } = this.#options;
    const context = traceparent || sessionId || service ? { traceparent, sessionId, service } : undefined;
    const message =
      event === undefined
        ? { type: "identify", messageId: id, timestamp, userId, anonymousId, traits: values, context }
        : { type: "track", messageId: id, timestamp, userId, anonymousId, event, properties: values, context };
    return this.#sender.deliver(SEGMENT, message);
  }
}
