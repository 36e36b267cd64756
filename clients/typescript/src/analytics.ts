/** Counts, funnels and cohorts. A query is immutable, and runs when it is awaited. */

import type { Connection } from "./connection.js";
import { query, timeText } from "./reader.js";
import type { Identity, Time } from "./records.js";

type Property<P> = Exclude<keyof P, keyof Identity> & string;
type NumberProperty<P> = string extends keyof P
  ? string
  : { [Name in Property<P>]: NonNullable<P[Name]> extends number ? Name : never }[Property<P>];
type Path = `${"properties" | "traits" | "person" | "group" | "attributes" | "context" | "data"}.${string}`;
const PATH = /^(properties|traits|person|group|attributes|context|data)\./;

/** The name of a property, a path such as `person.plan`, or a column. */
export type Field<P> = Property<P> | Path | { column: string };
export type NumberField<P> = NumberProperty<P> | Path | { column: string };

/** Values that properties must have, or a condition in SQL. Only the first is safe for text from users. */
export type Filter<P> = string | { [Name in Property<P>]?: (P[Name] & (string | number | boolean)) | null };

export type Period = "minute" | "hour" | "day" | "week" | "month";
export type AnyProperties = Record<string, unknown>;

export interface Point {
  /** The value of `by`; absent for events that lack it. */
  group?: string | null;
  /** The start of the period of `every`. */
  bucket?: string | null;
  value?: number | null;
}

export interface Estimate {
  value: number;
  low: number;
  high: number;
}

export interface FunnelStep {
  event: string;
  actors: number;
  /** Those who reached the previous step, and still have time for this one. */
  undecided?: number;
  /** The share of the first step's actors. */
  from_first: number;
  from_previous: number;
  /** The time since the previous step. */
  median_ms?: number | null;
  p90_ms?: number | null;
  conversion?: Estimate | null;
  /** From the baseline, after `compared_ms` for both groups. */
  difference?: Estimate | null;
  compared_ms?: number | null;
  significant?: boolean;
}

export interface Funnel {
  group?: string | null;
  steps: FunnelStep[];
}

export interface Cohort {
  start: string;
  group?: string | null;
  actors: number;
  /** One for each period, from the cohort's own on. */
  entries: { actors: number; share: number; incomplete: boolean }[];
}

export interface CohortOptions<Name extends string> {
  /** A person's first such event determines the cohort. */
  anchor: Name | Step<Name>;
  activity: Name | "*" | Step<Name | "*">;
  periods: number;
  /** The default is `week`. */
  granularity?: "day" | "week" | "month" | undefined;
}

function fieldText(field: string | { column: string }): string {
  if (typeof field !== "string") return field.column;
  return PATH.test(field) ? field : `properties.${field}`;
}

function conditions(filter: string | object): string[] {
  if (typeof filter === "string") return [filter];
  const literal = (text: string) => `'${text.replaceAll("'", "''")}'`;
  return Object.entries(filter).map(([name, value]) => {
    const path = `(properties, ${literal(name)})`;
    if (value === null) return `json_get${path} IS NULL`;
    if (Number.isFinite(value)) return `json_number${path} = ${value}`;
    if (typeof value === "string" || typeof value === "boolean") return `json_get${path} = ${literal(`${value}`)}`;
    throw new TypeError(`where: ${name} is ${value}, must be a string, a finite number, a boolean or null`);
  });
}

/** The events with one name that meet some conditions. */
export class Step<Name extends string = string> {
  readonly event: Name;
  readonly filters: readonly string[];

  constructor(event: Name, filters: readonly string[] = []) {
    this.event = event;
    this.filters = filters;
  }

  where(filter: Filter<AnyProperties>): Step<Name> {
    return new Step(this.event, [...this.filters, ...conditions(filter)]);
  }
}

/** A step of a funnel or a cohort. The name `*` is any event. */
export const $step = <const Name extends string>(event: Name): Step<Name> => new Step(event);

const stepOf = (step: string | Step) => (typeof step === "string" ? new Step(step) : step);

interface Request {
  filters?: readonly string[];
  [name: string]: unknown;
}

/** The response of a route under `/v1/analytics`. */
export interface AnalyticsResponse {
  points?: Point[];
  groups?: Funnel[];
  cohorts?: Cohort[];
  /** The events whose field is no number. */
  skipped?: number;
  coverage: Record<string, unknown>;
}

abstract class Query<Result, P> implements PromiseLike<Result> {
  protected readonly connection: Connection;
  protected readonly request: Request;
  protected abstract readonly route: string;

  constructor(connection: Connection, request: Request) {
    this.connection = connection;
    this.request = request;
  }

  protected abstract select(response: AnalyticsResponse): unknown;

  /** A copy with further members of the request, which `analytics.proto` describes. */
  with(members: Record<string, unknown>): this {
    const Same = this.constructor as new (connection: Connection, request: Request) => this;
    return new Same(this.connection, { ...this.request, ...members });
  }

  /** Only events within a duration that ends now, such as `7d`. The default is all time. */
  since(duration: string): this {
    return this.with({ since: duration });
  }

  /** Only events between two times, both inclusive. */
  between(from: Time, to: Time): this {
    return this.with({ from: timeText(from), to: timeText(to) });
  }

  where(filter: Filter<P>): this {
    return this.with({ filters: [...(this.request.filters ?? []), ...conditions(filter)] });
  }

  /** The zone in which days begin, such as `Europe/Berlin`. The default is UTC. */
  timezone(name: string): this {
    return this.with({ timezone: name });
  }

  /** Runs the query, and returns the whole response. */
  response(signal?: AbortSignal): Promise<AnalyticsResponse> {
    return query(this.connection, `/v1/analytics/${this.route}`, JSON.stringify(this.request), signal);
  }

  // biome-ignore lint/suspicious/noThenProperty: a query runs when it is awaited
  then<A = Result, B = never>(
    fulfilled?: ((result: Result) => A | PromiseLike<A>) | null,
    rejected?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    return this.response()
      .then((response) => this.select(response) as Result)
      .then(fulfilled, rejected);
  }

  catch<B>(rejected: (reason: unknown) => B | PromiseLike<B>): Promise<Result | B> {
    return this.then(undefined, rejected);
  }
}

/** One number; with `by` or `every`, one for each group and period. */
export class Measure<Result, P = AnyProperties> extends Query<Result, P> {
  protected readonly route = "track";

  by(field: Field<P>): Measure<Point[], P> {
    return new Measure(this.connection, { ...this.request, by: fieldText(field) });
  }

  every(period: Period): Measure<Point[], P> {
    return new Measure(this.connection, { ...this.request, every: period });
  }

  protected select({ points = [] }: AnalyticsResponse): unknown {
    if (this.request.by || this.request.every) return points;
    return points[0]?.value ?? (["avg", "min", "max", "percentile"].includes(`${this.request.aggregate}`) ? null : 0);
  }
}

/** The persons that reach each step; with `by`, for each group. */
export class FunnelQuery<Result = Funnel> extends Query<Result, AnyProperties> {
  protected readonly route = "funnel";

  /** The longest time from the first step to the last. */
  within(duration: string): this {
    return this.with({ within: duration });
  }

  /** The range selects only the first step; the others may come after its end. */
  follow(): this {
    return this.with({ follow: true });
  }

  /** Splits by the value that the event of the first step has. */
  by(field: Field<AnyProperties>): FunnelQuery<Funnel[]> {
    return new FunnelQuery(this.connection, { ...this.request, by: fieldText(field) });
  }

  protected select({ groups = [] }: AnalyticsResponse): unknown {
    return this.request.by ? groups : groups[0];
  }
}

export class CohortQuery extends Query<Cohort[], AnyProperties> {
  protected readonly route = "cohort";

  /** The range selects only the anchor; activity after its end counts too. */
  follow(): this {
    return this.with({ follow: true });
  }

  /** Splits by the value that the first anchor event has. */
  by(field: Field<AnyProperties>): this {
    return this.with({ by: fieldText(field) });
  }

  protected select({ cohorts = [] }: AnalyticsResponse): unknown {
    return cohorts;
  }
}

/** The figures of the events with one name. Those of no values are null, except counts and sums. */
export interface Measures<P> {
  count(): Measure<number, P>;
  /** The number of persons. */
  unique(): Measure<number, P>;
  sum(field: NumberField<P>): Measure<number, P>;
  avg(field: NumberField<P>): Measure<number | null, P>;
  min(field: NumberField<P>): Measure<number | null, P>;
  max(field: NumberField<P>): Measure<number | null, P>;
  /** `q` is between 0 and 1. */
  percentile(field: NumberField<P>, q: number): Measure<number | null, P>;
}

export function measures(connection: Connection, event: string): Measures<AnyProperties> {
  const of =
    <Result>(aggregate: string) =>
    (field?: NumberField<AnyProperties>, q?: number) =>
      new Measure<Result>(connection, { event, aggregate, field: field && fieldText(field), q });
  return {
    count: of("count"),
    unique: of("unique"),
    sum: of("sum"),
    avg: of("avg"),
    min: of("min"),
    max: of("max"),
    percentile: of("percentile"),
  };
}

export const funnel = (connection: Connection, steps: readonly (string | Step)[]) =>
  new FunnelQuery(connection, { steps: steps.map(stepOf) });

export const cohort = (connection: Connection, options: CohortOptions<string>) =>
  new CohortQuery(connection, { ...options, anchor: stepOf(options.anchor), activity: stepOf(options.activity) });
