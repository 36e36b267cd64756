/** @file Silences: their list, and the dialog that creates one. */
import { json } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { dateTime } from "../../lib/format.js";
import { parseDuration } from "../../lib/time.js";
import { submit } from "../../lib/url.js";
import { askUntilDone } from "../../ui/ask.js";
import { button, empty, heading, muted, select } from "../../ui/parts.js";
import { region } from "../../ui/region.js";
import { table } from "../../ui/table.js";
import { filterText } from "../metrics/promql.js";

/** @typedef {{ name: string, version: number, matchers: string, starts_at_ms: number, ends_at_ms: number, comment: string }} Silence */

const LENGTHS = {
  "30m": "30 minutes",
  "2h": "2 hours",
  "8h": "8 hours",
  "1d": "1 day",
  "7d": "7 days",
  "30d": "30 days",
};

/** @param {Record<string, string>} labels of the alert that the dialog starts with */
export function addSilence(labels) {
  const filters = Object.entries(labels).map(([label, value]) => filterText({ label, operator: "=", value }));
  const matchers = h(
    "textarea",
    { class: "mono alert-text", "aria-label": "Labels", required: true, spellcheck: "false" },
    `{${filters.join(", ")}}`,
  );
  const length = select(LENGTHS, "2h", {});
  const comment = h("input", { autocomplete: "off" });
  const name = crypto.getRandomValues(new BigUint64Array(1))[0].toString(16);
  const fields = [
    h("label", {}, "Labels", matchers),
    muted("Alerts that match all of these still fire, but are not sent. Remove a label to cover more."),
    h("label", {}, "Duration", length),
    h("label", {}, "Comment", comment),
  ];
  return askUntilDone("Silence alerts", "Silence", fields, () => {
    const ends_at_ms = Date.now() + parseDuration(length.value);
    return json(`silences/${name}`, { body: { matchers: matchers.value, ends_at_ms, comment: comment.value } });
  });
}

/** @type {import("../../main.js").View} */
export function silencesPage(page) {
  const list = region();
  const create = button("New silence", () => addSilence({ alertname: "" }).then(() => submit()), { class: "small" });
  page.append(h("section", "card alert-table", heading("Silences", create), list));

  /** @param {Silence} silence */
  async function end({ name, version, matchers }) {
    const path = `silences/${encodeURIComponent(name)}/delete?version=${version}`;
    const question = [h("p", "mono", matchers), muted("Alerts that still fire are then sent.")];
    if (await askUntilDone("End silence", "End", question, () => json(path, { body: {} }))) create.focus();
    submit();
  }

  return () =>
    list.load([], async (signal) => {
      /** @type {{ silences: Silence[] }} */
      const { silences } = await json("silences", { signal });
      if (silences.length === 0) return empty("No silences", "A silence holds back notifications for a time.");
      const now = Date.now();
      /** @param {Silence} silence */
      const state = ({ starts_at_ms, ends_at_ms }) =>
        ends_at_ms <= now ? "ended" : starts_at_ms > now ? `from ${timeText(starts_at_ms)}` : "active";
      return table(
        silences.toSorted((a, b) => b.ends_at_ms - a.ends_at_ms),
        [
          {
            title: "State",
            cell: (one) => h("span", state(one) === "active" ? "badge good" : "badge muted", state(one)),
          },
          { title: "Labels", cell: (one) => h("p", "mono wide", one.matchers) },
          { title: "Until", cell: (one) => timeText(one.ends_at_ms) },
          { title: "Comment", cell: (one) => h("p", "wide", one.comment) },
          { title: "Action", cell: (one) => one.ends_at_ms > now && button("End", () => end(one), { class: "small" }) },
        ],
      );
    });
}

/** The server takes times that a date cannot hold. @param {number} ms */
const timeText = (ms) => (Math.abs(ms) < 1e14 ? dateTime(ms) : "the far future");
