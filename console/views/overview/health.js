/** @file The services that fail or are silent now, whatever the time range is. */

import { json } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { count, dateTime, percent, plural } from "../../lib/format.js";
import { iso, parseTime } from "../../lib/time.js";
import { link } from "../../lib/url.js";
import { heading, muted, swatch } from "../../ui/parts.js";
import { table } from "../../ui/table.js";
import { stateBadge } from "../alerts/parts.js";

/** @import { Row } from "../../lib/api.js" */

/** @param {AbortSignal} signal */
export async function health(signal) {
  const { services, failing, silent, window_ms, problems } = await json("services/health", { signal });
  if (services === 0) return false;
  const title = [
    failing > 0 && `${plural(failing, "service")} failing`,
    silent > 0 && `${plural(silent, "service")} silent`,
  ];
  return [
    heading(
      title.filter(Boolean).join(", ") || "No service is failing or silent",
      muted(`In the last ${plural(window_ms / 60_000, "minute")}`),
      failing + silent > problems.length &&
        h("a", { href: link("services") }, `${count(failing + silent - problems.length)} more are not listed`),
    ),
    problems.length > 0 &&
      table(problems, [
        { title: "State", cell: (row) => stateBadge(row.state) },
        { title: "Service", cell: service },
        { title: "Situation", cell: situation },
        { title: "Open", wideOnly: true, cell: events },
      ]),
  ];
}

/** @param {Row} row */
const service = ({ name, environment }) => [
  h("a", { href: link("services", { id: name, in: environment }) }, swatch(name)),
  environment && muted(` in ${environment}`),
];

/** @param {Row} row */
function situation({ state, since, requests, failed }) {
  const start = since && dateTime(parseTime(since));
  if (state === "silent") return start ? `Silent since ${start}` : "Silent";
  const share = `${percent(failed / requests)} of ${count(requests)} requests and jobs failed`;
  return start ? `Failing since ${start}. ${share}` : share;
}

/** @param {Row} row */
function events({ state, events: q, from }) {
  const search = { q, from, to: iso(Date.now()) };
  return state === "silent"
    ? h("a", { href: link("explore", search) }, "Last events")
    : h("a", { href: link("trace", { ...search, match: "span" }) }, "Failed requests");
}
