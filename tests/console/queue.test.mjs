/** @file A property of the script's queue: whatever happens, each event is stored once or counted as given up. */
import assert from "node:assert/strict";
import { test } from "node:test";
import "./support/engines.mjs";
import { clock, startPages, startRelay } from "./support/pages.mjs";
import { eventually } from "./support/server.mjs";

const { server, site, snippet, open } = await startPages();
const relay = await startRelay(server);

/** Texts of one to four bytes a character, with escapes, and half a surrogate pair. */
const SCRIPTS = ["tea ", "чай", "شاي", "चाय", "緑茶", "🍵", '"\\\n', "\ud83c"];
const MOODS = [["pass"], ["pass"], [503], [429, "reset"], ["pass", 503, "reset", "unanswered", 413]];
/** Leaves about `space` characters. */
const fill = (area, space) => `{
  try { ${area}.space = "x".repeat(${space}) } catch {}
  for (let size = 2 ** 22, n = 0; size >= 1; ) try { ${area}["filler" + n++] = "x".repeat(size) } catch { size /= 2 }
  delete ${area}.space;
}`;
const EMPTY = `for (const area of [localStorage, sessionStorage]) for (const name of Object.keys(area)) if (/^filler/.test(name)) delete area[name]`;

/** The events in a request, or those that it reports. */
const eventsIn = (body) =>
  [...body.matchAll(/"event-\d+"|"count":(\d+)/g)].reduce((sum, [, count = 1]) => sum + Number(count), 0);
/**
 * Keeps the number of events whose request was cut off by the end of its page in the window's name, since storage may be full.
 * A request that outlives its page gets a mark in its URL instead.
 */
const UNDER_WAY = `<script>{
  const { fetch } = window, add = (count) => { window.name = Number(window.name) + count };
  let isLeft = false;
  addEventListener("beforeunload", () => { isLeft = true });
  window.fetch = (url, options) => {
    const count = options.keepalive ? 0 : (${eventsIn})(options.body);
    add(count);
    return fetch(options.keepalive ? url + "?last" : url, options).finally(() => isLeft || add(-count));
  };
}</script>`;
/**
 * Whether the node took a request, and the script can believe that it did not. The script takes a request that outlived
 * its page for delivered only until another one fails, and then needs a response to its repeat.
 */
function isUnheard({ path, body, fate }, index, seen) {
  if (fate !== "pass" || !path.endsWith("?last")) return fate === "unanswered";
  const records = (text) => text.replace(/"sentAt":"[^"]*"/, "");
  const later = seen.slice(index + 1);
  const isRepeated = later.some((one) => one.fate === "pass" && records(one.body) === records(body));
  return !isRepeated && later.some((one) => one.fate !== "pass");
}

const reasons = new Set();
const SEEDS = process.env.SEED ? [Number(process.env.SEED)] : [1, 2, 3, 4, 5, 6];
for (const seed of SEEDS) {
  test(`seed ${seed}`, async (t) => {
    let state = seed * 7919;
    const below = (count) => {
      state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
      return Math.floor((state / 2 ** 32) * count);
    };
    const oneOf = (all) => all[below(all.length)];
    let [mood, ahead, made, turn] = [["pass"], 0, 0, 0];
    relay.fate = (_, body) => {
      const fate = mood[turn++ % mood.length];
      return fate === 413 && body.includes("script.dropped") ? "pass" : fate;
    };
    relay.seen.length = 0;
    // Only the steps send, so that a seed has one course.
    const tag = snippet(`data-endpoint="${relay.url}" data-service="seed-${seed}" data-off="pages resources vitals"`);
    const html = () => `<script>setInterval = () => {}</script>${clock(ahead)}${UNDER_WAY}${tag}`;
    const { page } = await open(t, html, "/", { mayThrow: false });
    const flush = () => page.evaluate("watershed.flush()");
    const reload = () => page.goto(`${site}/${made}`);
    function events(count = 1 + below(12), sizes = [1, 30, 1000, 1000, 3000, 12_000]) {
      const calls = Array.from({ length: count }, () => {
        const text = `${JSON.stringify(oneOf(SCRIPTS))}.repeat(${oneOf(sizes)})`;
        const name = `event-${made++}`;
        return below(5)
          ? `watershed.track("${name}", { text: ${text} })`
          : `watershed.captureError("${name}", { text: ${text} })`;
      });
      return page.evaluate(calls.join(";"));
    }
    const steps = [
      events,
      events,
      flush,
      reload,
      () => events(30).then(reload),
      () => (mood = oneOf(MOODS)),
      () => (mood = oneOf(MOODS)),
      () => page.evaluate(fill("localStorage", oneOf([0, 30_000]))),
      () => page.evaluate(EMPTY),
      async () => {
        await flush();
        ahead += 25 * 3_600_000;
        await page.evaluate(`clockAhead = ${ahead}`);
      },
      // Without any storage, only the node can keep the count, so it must take all that the page sends last.
      async () => {
        await flush();
        mood = ["pass"];
        await events(20, [30, 3000]);
        await page.evaluate(fill("localStorage", 0) + fill("sessionStorage", oneOf([0, 25_000])));
        await reload();
        await page.evaluate(EMPTY);
        await settled();
      },
    ];

    const read = (what, of) => server.sql(`SELECT ${what} FROM events WHERE service_name = 'seed-${seed}' AND ${of}`);
    /** An event whose response was lost may be both stored and counted. */
    const settled = () =>
      eventually(async () => {
        await flush();
        const names = (await read("coalesce(error_message, event_name) AS name", "event_name <> 'script.dropped'")).map(
          ({ name }) => name,
        );
        assert.equal(new Set(names).size, names.length, "an event is stored twice");
        const reports = await read("data", "event_name = 'script.dropped'");
        const counted = reports.reduce((sum, { data }) => sum + JSON.parse(data).count, 0);
        const unheard = relay.seen.filter(isUnheard).map(({ body }) => body);
        const inDoubt = eventsIn(unheard.join()) + Number(await page.evaluate("window.name"));
        const missing = made - names.length;
        const figures = `${made} made, ${missing} missing, ${counted} counted, ${inDoubt} in doubt`;
        assert(missing <= counted && counted <= missing + inDoubt, figures);
        for (const { data } of reports) reasons.add(JSON.parse(data).reason);
        return figures;
      });
    for (let left = 40; left > 0; left--) await oneOf(steps)();
    mood = ["pass"];
    await page.evaluate(EMPTY);
    await reload();
    t.diagnostic(await settled());
  });
}

test("the seeds met each kind of loss", () => {
  assert.deepEqual([...reasons].sort(), ["storage had no space", "the node refused them", "they expired"]);
});
