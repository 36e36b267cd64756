// The tests need a node without keys at WATERSHED_URL. Each has a tenant of its own.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { createTrackContext } from "watershed-client";

export const url = process.env.WATERSHED_URL;
assert.ok(url, "set WATERSHED_URL");

/** A context for a new tenant, the bodies that it has posted, and the losses that it has reported. */
export function connect(options = {}) {
  const [tenant, bodies, losses] = [`t${randomUUID()}`, [], []];
  const recorded = (address, init) => {
    if (init.headers["idempotency-key"]) bodies.push(Buffer.from(init.body).toString().trimEnd());
    return (options.fetch ?? fetch)(address, init);
  };
  const all = { url, tenant, retryDelay: 5, onError: (error) => losses.push(error), ...options, fetch: recorded };
  return { $: createTrackContext(all), tenant, bodies, losses, reader: createTrackContext({ url, tenant }) };
}

export const count = async ($, condition = "true") =>
  (await $.sql(`SELECT count(*) AS n FROM events WHERE ${condition}`))[0].n;

export async function until(what, condition) {
  for (const end = Date.now() + 60_000; !(await condition()); await sleep(20)) assert.ok(Date.now() < end, what);
}

export async function take(subscription, number) {
  const events = [];
  for await (const event of subscription) if (events.push(event) === number) break;
  return events;
}

export const range = (length) => Array.from({ length }, (_, index) => index);
