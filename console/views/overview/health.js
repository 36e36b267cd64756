/** @file The services that fail or are silent now, whatever the time range is. */

import { json, sql } from "../../lib/api.js";
import { term } from "../../lib/conditions.js";
import { h } from "../../lib/dom.js";
import { inEnvironmentSql } from "../../lib/environment.js";
import { count, dateTime, percent, plural } from "../../lib/format.js";
import { searchSql } from "../../lib/search.js";
import { bounds, DAY, iso, parseTime } from "../../lib/time.js";
import { link } from "../../lib/url.js";
import { heading, muted, swatch } from "../../ui/parts.js";
import { table } from "../../ui/table.js";
import { stateBadge } from "../alerts/parts.js";

/** @import { Row } from "../../lib/api.js" */

/** Both as in the rule ServiceFailing. */
const WINDOW = 300_000;
const FAILED_SHARE_MAX = 0.05;
const ROWS_MAX = 5;
const SERVICES_MAX = 10_000;
/** Late events and long jobs count at their arrival, as for rules. */
const ARRIVAL = "timestamp, ingested_at, workflow_id, 0";
const COUNTED = `is_request AND ${searchSql("-http_status:4xx")}`;
const FIGURES = `coalesce(sum(sample_weight) FILTER (WHERE ${COUNTED}), 0) AS requests,
  coalesce(sum(sample_weight) FILTER (WHERE ${COUNTED} AND is_error), 0) AS failed`;

/** @param {Row} row */
const keyOf = ({ name, environment }) => JSON.stringify([name, environment ?? ""]);

/** @param {Row} row */
const fails = ({ requests, failed }) => failed > requests * FAILED_SHARE_MAX;

/** @param {Row} row */
const searchOf = ({ name, environment }) =>
  `${term("service_name", name)} ${environment ? term("resource_ns", environment) : "-resource_ns:*"}`;

/** @param {AbortSignal} signal */
export async function health(signal) {
  const now = Date.now();
  const recent = inEnvironmentSql(`_is_seen(${ARRIVAL}, ${(now - WINDOW) * 1000}, ${(now + WINDOW) * 1000})`);
  const [day, current] = await Promise.all([
    json(`services?${new URLSearchParams(bounds({ from: now - DAY, to: now }))}`, { signal }),
    sql(
      `SELECT service_name AS name, resource_ns AS environment, ${FIGURES} FROM events
       WHERE ${recent} AND service_name IS NOT NULL GROUP BY 1, 2 ORDER BY 4 DESC, 3 DESC LIMIT ${SERVICES_MAX}`,
      signal,
    ),
  ]);
  /** @type {Map<string, Row>} */
  const known = new Map(day.groups.map((/** @type {Row} */ row) => [keyOf(row), row]));
  const heard = new Set(current.map(keyOf));
  const failing = current.filter(fails);
  const silent = [...known.values()].filter((row) => !heard.has(keyOf(row)));
  if (known.size + failing.length === 0) return false;
  /** The start of the last step of the day that meets a test, or of the day. @param {Row} row @param {(step: number[]) => boolean} test */
  const lastStep = (row, test) => {
    const at = (known.get(keyOf(row))?.trend ?? []).findLastIndex(test);
    return parseTime(day.series[Math.max(0, at)].at);
  };
  const isHealthy = (/** @type {number[]} */ [requests, failed]) => requests > 0 && !fails({ requests, failed });
  const rows = await Promise.all([
    ...failing.slice(0, ROWS_MAX).map((row) => asFailing(row, lastStep(row, isHealthy) - day.step_ms, signal)),
    ...silent.slice(0, ROWS_MAX).map((row) => {
      const from = lastStep(row, ([requests]) => requests > 0);
      return asSilent(row, from, signal);
    }),
  ]);
  const title = [
    failing.length > 0 && `${plural(failing.length, "service")} failing`,
    silent.length > 0 && `${plural(silent.length, "service")} silent`,
  ];
  return [
    heading(title.filter(Boolean).join(", ") || "No service is failing or silent", muted("In the last 5 minutes")),
    rows.length > 0 &&
      table(rows, [
        { title: "State", cell: (row) => stateBadge(row.state) },
        { title: "Service", cell: service },
        { title: "Situation", cell: (row) => row.situation },
        { title: "Open", wideOnly: true, cell: (row) => h("a", { href: row.href }, row.label) },
      ]),
  ];
}

/** @param {Row} row */
const service = ({ name, environment }) => [
  h("a", { href: link("services", { id: name, in: environment }) }, swatch(name)),
  environment && muted(` in ${environment}`),
];

/** @param {Row} row @param {number} from @param {AbortSignal} signal */
async function asFailing(row, from, signal) {
  const minutes = await sql(
    `SELECT CAST(timestamp AS BIGINT) / 60000000 AS minute, ${FIGURES},
       CAST(min(timestamp) FILTER (WHERE ${COUNTED} AND is_error) AS BIGINT) / 1000 AS first
     FROM events WHERE timestamp >= '${iso(from)}' AND ${searchSql(searchOf(row))} GROUP BY 1 ORDER BY 1 DESC`,
    signal,
  );
  let since = 0;
  for (const minute of minutes) {
    if (fails(minute)) since = minute.first;
    else if (minute.requests > 0 && minute.minute * 60_000 < since - WINDOW) break;
  }
  const share = `${percent(row.failed / row.requests)} of ${count(row.requests)} requests and jobs failed`;
  const q = `${searchOf(row)} is_request:true is_error:true -http_status:4xx`;
  return {
    ...row,
    state: "failing",
    situation: since ? `Failing since ${dateTime(since)}. ${share}` : share,
    label: "Failed requests",
    href: link("trace", { q, match: "span", from: iso((since || from) - 1), to: iso(Date.now()) }),
  };
}

/** @param {Row} row @param {number} from @param {AbortSignal} signal */
async function asSilent(row, from, signal) {
  const [{ last }] = await sql(
    `SELECT max(_seen_at(${ARRIVAL})) / 1000 AS last FROM events
     WHERE timestamp >= '${iso(from)}' AND ${searchSql(searchOf(row))}`,
    signal,
  );
  return {
    ...row,
    state: "silent",
    situation: `Silent since ${dateTime(last ?? from)}`,
    label: "Last events",
    href: link("explore", { q: searchOf(row), from: iso(from), to: iso(Date.now()) }),
  };
}
