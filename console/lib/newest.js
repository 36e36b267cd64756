/** @file The newest events of a search, page by page. It goes back in time in steps, and whole words come first. */
import { json, quote, sql } from "./api.js";
import { orderSql, SENT } from "./event.js";
import { dateTime } from "./format.js";
import { filters, quickSearches } from "./search.js";
import { iso, parseTime, rangeSql } from "./time.js";
import { resumable } from "./work.js";

/** @import { Row } from "./api.js" */
/**
 * @typedef {object} Source
 * @property {string} columns SQL
 * @property {import("./time.js").Range} range
 * @property {string} search
 * @property {(search: string) => string} condition SQL
 * @property {(event: Row) => Row} lineOf keeps the time and the position
 */

const PAGE_ROWS = 200;
/** The first step covers this much of the range. Later ones grow until a request takes some seconds. */
const FIRST_STEP_MS = 300_000;
const REQUEST_MS = 3000;
const GROWTH_MAX = 16;
/** A search with one of these is a lookup, which needs no steps. */
const KEYS = ["trace_id", "session_id", "actor_id", "person_id", "id"];

/** SQL for the events before or after one. @param {Row} event @param {"<" | ">"} side */
export const beyond = ({ timestamp, _sent, _shard, _seq }, side) =>
  `timestamp ${side}= '${timestamp}' AND (timestamp ${side} '${timestamp}'
    OR ${SENT} ${side} ${quote(_sent)} OR ${SENT} = ${quote(_sent)}
    AND (_shard ${side} ${_shard} OR _shard = ${_shard} AND _seq ${side} ${_seq}))`;

/** @param {Row} a @param {Row} b */
const newestFirst = (a, b) =>
  parseTime(b.timestamp) - parseTime(a.timestamp) ||
  Number(b._sent > a._sent) - Number(b._sent < a._sent) ||
  b._shard - a._shard ||
  b._seq - a._seq;

export class Newest {
  /** All matches from the end of the range back to the cursor. @type {Row[]} */
  lines = [];
  /** Whether the range may have older ones. */
  hasMore = true;
  #source;
  /** The next step ends before this time. */
  #cursor;
  #stepMs;
  /** Matches that indexes have found ahead of the cursor, by their position. @type {Map<string, Row>} */
  #ahead = new Map();

  /** @param {Source} source */
  constructor(source) {
    this.#source = source;
    this.#cursor = Math.ceil(source.range.to) + 1;
    const isLookup = filters(source.search)?.some(({ field, negated }) => KEYS.includes(field) && !negated);
    this.#stepMs = source.search.trim() && !isLookup ? FIRST_STEP_MS : Infinity;
  }

  /** @param {string[]} more further conditions */
  statement(more = [], limit = PAGE_ROWS, search = this.#source.search) {
    const { columns, range, condition } = this.#source;
    const where = [rangeSql(range), condition(search), ...more].join("\n  AND ");
    return `SELECT ${columns}\nFROM events\nWHERE ${where}\nORDER BY ${orderSql("DESC")} LIMIT ${limit}`;
  }

  /** Adds a page to `lines`, and reports what it has until then. @param {AbortSignal} signal @param {(lines: Row[]) => void} onSome */
  async loadPage(signal, onSome) {
    const wanted = this.lines.length + PAGE_ROWS;
    const { from, to } = this.#source.range;
    await resumable(signal, async (running, job) => {
      const report = () => {
        const last = this.lines.at(-1);
        const ahead = [...this.#ahead.values()].filter((line) => !last || newestFirst(last, line) < 0);
        const note = `Searched back to ${dateTime(this.#cursor)}.${ahead.length > 0 ? " Older matches are only those of whole words." : ""}`;
        if (this.#stepMs < Infinity) job.position = { share: Math.max(0, (to - this.#cursor) / (to - from)), note };
        if (last || ahead.length > 0) onSome(this.lines.concat(ahead.sort(newestFirst)));
      };
      const ended = new AbortController();
      if (wanted === PAGE_ROWS && this.#ahead.size === 0 && this.#stepMs < Infinity)
        this.#lookAhead(AbortSignal.any([running, ended.signal]), report);
      try {
        while (this.hasMore && this.lines.length < wanted) {
          report();
          await this.#step(wanted - this.lines.length, running);
        }
      } finally {
        ended.abort();
      }
    });
  }

  /** @param {AbortSignal} signal @param {() => void} report */
  #lookAhead(signal, report) {
    const add = (/** @type {Row[]} */ events) => {
      for (const event of events) this.#ahead.set(`${event._shard}.${event._seq}`, this.#lineOf(event));
      if (!signal.aborted) report();
    };
    for (const search of quickSearches(this.#source.search)) {
      const body = { sql: this.statement([], PAGE_ROWS, search) };
      // The steps find the same events, and report a mistake in the search.
      json("sql", { body, signal, isPlain: true }).then(add, () => {});
    }
  }

  /** A line that is shown keeps its row and its selection. @param {Row} event */
  #lineOf = (event) => this.#ahead.get(`${event._shard}.${event._seq}`) ?? this.#source.lineOf(event);

  /** @param {number} limit @param {AbortSignal} signal */
  async #step(limit, signal) {
    const [first, last, startedAt] = [Math.floor(this.#source.range.from), this.lines.at(-1), Date.now()];
    const from = Math.max(first, Math.floor(this.#cursor - this.#stepMs));
    const within = `timestamp >= '${iso(from)}' AND timestamp < '${iso(this.#cursor)}'`;
    const events = await sql(this.statement(last ? [within, beyond(last, "<")] : [within], limit), signal);
    this.lines = this.lines.concat(events.map(this.#lineOf));
    if (events.length === limit) {
      this.#cursor = Math.floor(parseTime(events[limit - 1].timestamp)) + 1;
      return;
    }
    [this.#cursor, this.hasMore] = [from, from > first];
    const tookMs = Date.now() - startedAt;
    if (tookMs < 2 * REQUEST_MS) this.#stepMs *= Math.max(2, Math.min(GROWTH_MAX, REQUEST_MS / tookMs));
  }
}
