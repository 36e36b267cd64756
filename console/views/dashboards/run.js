/** @file Runs panels. One request has all of them, and the server queues them. */

import { incomplete, request } from "../../lib/api.js";
import { isWritten, panelInEnvironment } from "../../lib/environment.js";
import { lines } from "../../lib/stream.js";
import { bounds, currentRange, zoneName } from "../../lib/time.js";
import { param } from "../../lib/url.js";

/** @import { Data, Panel } from "./model.js" */
/** @typedef {{ range: import("../../lib/time.js").Range, variables?: Record<string, string> }} Inputs */

/**
 * Yields each result as it arrives.
 * @param {Panel[]} panels @param {Inputs} inputs @param {AbortSignal} signal
 * @returns {AsyncGenerator<{ index: number, data?: Data, error?: string, reason?: string }>}
 */
export async function* runPanels(panels, { range, variables }, signal) {
  const body = { panels, ...bounds(range), timezone: zoneName(), variables };
  let left = panels.length;
  for await (const chunk of lines(await request("panels", { body, signal }))) {
    for (const line of chunk) {
      signal.throwIfAborted();
      left--;
      yield JSON.parse(line);
    }
  }
  if (left > 0) incomplete();
}

/** The same in the chosen environment. @type {typeof runPanels} */
export async function* runInEnvironment(panels, inputs, signal) {
  for await (const result of runPanels(panels.map(panelInEnvironment), inputs, signal)) {
    if (param("environment") && isWritten(panels[result.index]))
      result.data?.warnings.push("The chosen environment does not apply to SQL and PromQL.");
    yield result;
  }
}

/**
 * The total of each series of a query in the current range and environment, the largest first.
 * @param {import("./model.js").Query} query @param {AbortSignal} signal
 */
export async function totals(query, signal) {
  for await (const { data, error } of runInEnvironment(
    [{ display: "table", query }],
    { range: currentRange() },
    signal,
  )) {
    if (!data) throw new Error(error);
    const rows = data.series.map(({ labels, points, events }) => ({ labels, events, value: points[0][1] ?? 0 }));
    return { rows: rows.sort((a, b) => b.value - a.value), isCut: data.warnings.length > 0 };
  }
  return incomplete();
}

/** Fails if the server cannot read the panels or the variables. @param {unknown[]} panels @param {Record<string, string>} [variables] */
export async function checkForm(panels, variables) {
  const response = await request("panels", { body: { panels, variables, since: "1s" } });
  await response.body?.cancel();
}
