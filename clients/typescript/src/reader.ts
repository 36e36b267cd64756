/** Queries. */

import { asError, type Connection } from "./connection.js";
import type { Row, Time } from "./records.js";

/** A query is repeated only for as long as an election takes. */
const RETRIES_MAX = 4;

export type Parameter = string | number | boolean | bigint | Date | null;

export interface QueryOptions {
  /** Cancels the query, also on the node. */
  signal?: AbortSignal | undefined;
}

export interface SearchOptions extends QueryOptions {
  /** A duration that ends now, such as `15m`. */
  since?: string | undefined;
  from?: Time | undefined;
  to?: Time | undefined;
  /** The default is all stored columns. */
  columns?: readonly string[] | undefined;
  /** The default is 100, the limit 10 000. */
  limit?: number | undefined;
  /** For the next page: the `_cursor` of the last row. */
  after?: string | undefined;
}

export const timeText = (time: Time) => (typeof time === "string" ? time : new Date(time).toISOString());

/** Parses JSON. Integers that a number cannot hold, such as `timestamp_ns`, become strings. */
export function parseJson(text: string): unknown {
  if (!/[:,[]\s*-?\d{16}/.test(text)) return JSON.parse(text);
  const quoted = (token: string) => (/^-?\d+$/.test(token) && !Number.isSafeInteger(+token) ? `"${token}"` : token);
  return JSON.parse(text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|[-\d][-+.\deE]*/g, quoted));
}

/** Gets the JSON at a path, or posts `body` to it. */
export async function query<T>(connection: Connection, path: string, body?: string, signal?: AbortSignal): Promise<T> {
  const init = { method: body ? "POST" : "GET", body: body ?? null, signal: signal ?? null };
  for (let retries = 0; ; retries++) {
    try {
      return parseJson(await (await connection.request(path, init)).text()) as T;
    } catch (thrown) {
      signal?.throwIfAborted();
      const error = asError(thrown);
      // A query that is too large or too slow would fail again.
      if (![0, 502, 503].includes(error.status) || retries >= Math.min(connection.maxRetries, RETRIES_MAX)) throw error;
      await new Promise((resolve) => setTimeout(resolve, connection.delay(retries, error)));
    }
  }
}

function parameterJson(value: Parameter, index: number): string {
  if (value === undefined || (typeof value === "number" && !Number.isFinite(value))) {
    throw new TypeError(`parameter $${index + 1}: is ${value}, which SQL lacks; pass null`);
  }
  return typeof value === "bigint" ? `${value}` : JSON.stringify(value);
}

export async function sql<T = Row>(
  connection: Connection,
  statement: string,
  parameters: readonly Parameter[] = [],
  options: QueryOptions = {},
): Promise<T[]> {
  const body = `{"sql":${JSON.stringify(statement)},"params":[${parameters.map(parameterJson)}]}`;
  return query(connection, "/v1/sql", body, options.signal);
}

export async function search<T = Row>(connection: Connection, text: string, options: SearchOptions = {}): Promise<T[]> {
  const { signal, from, to, ...rest } = options;
  const range = { from: from === undefined ? from : timeText(from), to: to === undefined ? to : timeText(to) };
  const parameters = new URLSearchParams({ q: text });
  for (const [name, value] of Object.entries({ ...rest, ...range })) {
    if (value !== undefined) parameters.set(name, `${value}`);
  }
  return query(connection, `/v1/search?${parameters}`, undefined, signal);
}
