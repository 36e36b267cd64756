/** @file The live tail. New events wait while the reader has scrolled away or has an event open, so nothing moves. */
import { errorBox, h } from "../../lib/dom.js";
import { count, plural } from "../../lib/format.js";
import { follow } from "../../lib/stream.js";
import { param, setParams, watch } from "../../lib/url.js";
import { lineOf } from "../../ui/columns.js";
import { button, muted } from "../../ui/parts.js";

/** @import { Row } from "../../lib/api.js" */

const ROWS_MAX = 10_000;

/** @param {Row} event */
const positionOf = (event) => `${event._shard}.${event._seq}`;

/**
 * Resolves once the subscription exists. Call `start` when the list has the stored events.
 * @param {HTMLElement & { items: Row[], show: (events: Row[]) => void }} list @param {string} where @param {AbortSignal} signal @param {() => void} onArrival
 */
export async function liveTail(list, where, signal, onArrival) {
  const state = h("span", { role: "status" });
  const gaps = h("span", "warn");
  const trimmed = muted();
  const jump = button(
    "",
    () => {
      list.scrollTop = 0;
      setParams({ event: "" });
    },
    { class: "primary small new", hidden: true },
  );
  /** @type {Row[]} */
  let waiting = [];
  /** Events that the query returned may also arrive in the stream. @type {Set<string> | undefined} */
  let stored;
  let overflow = 0;
  let skipped = 0;
  let frame = 0;

  function flush() {
    frame = 0;
    if (!stored) return;
    if (waiting.length > 0 && list.scrollTop < 1 && !param("event")) {
      list.show(waiting.reverse().concat(list.items).slice(0, ROWS_MAX));
      if (list.items.length === ROWS_MAX) trimmed.textContent = `Showing the newest ${count(ROWS_MAX)}`;
      waiting = [];
      overflow = 0;
    }
    jump.hidden = waiting.length === 0;
    jump.textContent = `${count(waiting.length + overflow)} new`;
  }

  function schedule() {
    if (frame === 0) frame = requestAnimationFrame(flush);
  }

  const subscribed = Promise.withResolvers();
  follow(
    { on_lag: "drop", ...(where !== "true" && { where }) },
    {
      signal,
      onConnection: (connected) =>
        state.replaceChildren(
          connected ? h("span", "badge good", "Streaming") : h("span", "badge warn", "Reconnecting…"),
        ),
      onMessage(message) {
        subscribed.resolve(undefined);
        if (message.type === "gap") {
          skipped += message.to_seq - message.from_seq;
          gaps.textContent = `Skipped up to ${plural(skipped, "event")} (${message.reason === "passed_over" ? "the tail fell behind" : message.reason})`;
        }
        if (!message.events?.length) return;
        for (const event of message.events) if (!stored?.has(positionOf(event))) waiting.push(lineOf(event));
        overflow += waiting.splice(0, waiting.length - ROWS_MAX).length;
        onArrival();
        schedule();
      },
    },
  ).catch((error) => {
    subscribed.reject(error);
    state.replaceChildren(errorBox(error));
  });
  await subscribed.promise;

  function start() {
    stored = new Set(list.items.map(positionOf));
    waiting = waiting.filter((event) => !stored?.has(positionOf(event)));
    list.addEventListener("scroll", schedule);
    watch(["event"], signal, schedule);
  }
  return { status: [jump, gaps, trimmed, state], start };
}
