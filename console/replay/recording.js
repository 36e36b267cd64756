/** @file Reads stored rrweb events, and finds out what is missing or cannot be played. */
import { parsePayload } from "../lib/event.js";
import { duration, plural } from "../lib/format.js";
import { parseTime } from "../lib/time.js";

/** @typedef {{ type: number, timestamp: number, data: Record<string, any> }} ReplayEvent */
/** @typedef {{ sequence?: number, json?: string, page?: number, corrected?: string }} Stored `page` is the time of its loading */
/** @typedef {ReturnType<typeof readRecording>} Recording */

export const EventType = { snapshot: 2, increment: 3, meta: 4, plugin: 6 };
export const Source = {
  mutation: 0,
  mouseMove: 1,
  mouseAction: 2,
  scroll: 3,
  viewport: 4,
  input: 5,
  styleRule: 8,
  log: 11,
  styleDeclaration: 13,
  adoptedStyles: 15,
};
/** The `type` of a mouse action. */
export const CLICK = 2;

const UNSUPPORTED = new Map([
  [7, "audio and video"],
  [9, "canvas drawing"],
  [10, "fonts loaded by scripts"],
]);

/**
 * Separates tabs that were recorded under one session id. The pages of one tab continue each other's sequence numbers,
 * so a page that repeats a number belongs to another tab.
 * @param {Stored[]} rows in any order
 */
export function splitTabs(rows) {
  /** @type {Stored[][]} */
  const tabs = [];
  const pages = [...Map.groupBy(rows, ({ page }) => page ?? 0)].sort(([a], [b]) => a - b);
  for (const [, page] of pages) {
    const numbers = new Set(page.map(({ sequence }) => sequence));
    const index = tabs.findIndex((tab) => !tab.some(({ sequence }) => numbers.has(sequence)));
    if (index < 0) tabs.push(page);
    else tabs[index] = tabs[index].concat(page);
  }
  return tabs;
}

/** @param {Stored[]} rows of one tab, in any order */
export function readRecording(rows) {
  /** @type {ReplayEvent[]} */
  const readable = [];
  for (const row of rows.toSorted((a, b) => (a.sequence ?? 0) - (b.sequence ?? 0))) {
    const event = parsePayload(row.json ?? "");
    if (!Number.isFinite(event?.timestamp) || !event.data || typeof event.data !== "object") continue;
    // The stored time is corrected for a wrong clock, like that of the session's other events.
    readable.push({ ...event, timestamp: row.corrected ? parseTime(row.corrected) : event.timestamp });
  }
  const events = readable.flatMap(splitMoves).sort((a, b) => a.timestamp - b.timestamp);
  const snapshot = events.find((event) => event.type === EventType.snapshot && event.data.node);
  const start = snapshot?.timestamp ?? 0;
  const sequences = [...new Set(rows.map((row) => row.sequence ?? 0))].sort((a, b) => a - b);
  const missing = sequences[sequences.length - 1] - sequences[0] + 1 - sequences.length;
  const increments = events.filter((event) => event.type === EventType.increment);
  const skipped = new Set(increments.flatMap((event) => UNSUPPORTED.get(event.data.source) ?? []));
  const notes = [];
  if (readable.length < rows.length)
    notes.push(`${plural(rows.length - readable.length, "event")} cannot be read as plain rrweb JSON.`);
  if (missing > 0) notes.push(`${plural(missing, "event")} of the recording never arrived.`);
  if (increments[0]?.timestamp < start)
    notes.push(
      `Playback starts at the first full snapshot, ${duration(start - increments[0].timestamp)} into the recording.`,
    );
  if (skipped.size > 0) notes.push(`Not shown: ${[...skipped].join(", ")}.`);
  const cause = notes.join(" ") || "The page may have been closed before the snapshot was sent.";
  const problem = snapshot ? "" : `The recording has no full snapshot of the page. ${cause}`;
  return { events, start, end: events.at(-1)?.timestamp ?? 0, notes, problem };
}

/** Pointer positions are recorded in batches; each becomes an event at its own time. @param {ReplayEvent} event @returns {ReplayEvent[]} */
function splitMoves(event) {
  if (event.type !== EventType.increment || !Array.isArray(event.data.positions)) return [event];
  return event.data.positions.map((position) => ({
    type: event.type,
    timestamp: event.timestamp + (Number(position?.timeOffset) || 0),
    data: { ...position, source: Source.mouseMove },
  }));
}
