/** @file The active alerts, and the rules by group. The page follows the server. */
import { json } from "../../lib/api.js";
import { errorBox, h } from "../../lib/dom.js";
import { count, dateTime, duration, plural } from "../../lib/format.js";
import { link, param, watch } from "../../lib/url.js";
import { askUntilDone } from "../../ui/ask.js";
import { card, empty, heading, linkButton, muted } from "../../ui/parts.js";
import { FIRST_GROUP, firstRules } from "./first.js";
import { definitionOf, deleteGroup, loadGroups } from "./groups.js";
import { alertBadge, eventsLink, labelBadges, noDestination, situation, spanText, stateBadge } from "./parts.js";
import { patch } from "./patch.js";
import { addSilence } from "./silences.js";

/** @import { Row } from "../../lib/api.js" */
/** @import { Alert, Group, Status } from "./groups.js" */

const REFRESH_MS = 3000;
const REFRESH_MS_MAX = 60_000;
const PAGE = { alerts: 50, rules: 200 };

/** @param {string} label @param {() => unknown} onclick */
const action = (label, onclick) => Object.assign(h("button", { type: "button", class: "small" }, label), { onclick });

/** @param {AbortSignal} signal */
export async function rulesPage(signal) {
  const [notice, lists] = [h("div", "notice"), h("div", "stack")];
  const shown = { ...PAGE };
  let { groups, destinations } = await loadGroups(signal);
  let requests = 0;

  async function refresh() {
    const own = ++requests;
    try {
      const loaded = await loadGroups(signal);
      if (own !== requests) return;
      ({ groups, destinations } = loaded);
      patch(notice, []);
      draw();
    } catch (error) {
      patch(notice, [errorBox(`These states are out of date. ${error instanceof Error ? error.message : error}`)]);
    }
  }

  /** @param {keyof typeof PAGE} list @param {number} total */
  function more(list, total) {
    const grow = () => {
      shown[list] *= 2;
      draw();
    };
    return total > shown[list] && h("div", "pad", action(`Show more (${count(total - shown[list])} left)`, grow));
  }

  function draw() {
    if (groups.length === 0)
      return patch(lists, [card(empty("No rules yet", 'Write one, or choose "Alert on this" at any chart.'))]);
    const words = param("q").toLowerCase().split(/\s+/);
    /** @param {Group} group @param {Status} rule @param {Alert[]} alerts */
    const matches = (group, rule, alerts) => {
      const labels = [rule, ...alerts].flatMap((one) => Object.entries(one.labels).map((pair) => pair.join("=")));
      const text = [group.name, rule.name, rule.state, rule.query, ...labels].join("\n").toLowerCase();
      return words.every((word) => text.includes(word));
    };
    const all = groups.flatMap((group) => {
      const texts = definitionOf(group, group.name).rules;
      return group.rules.map((rule, at) => {
        const nth = group.rules.slice(0, at).filter(({ name }) => name === rule.name).length;
        return { group, rule, text: texts[at], nth };
      });
    });
    const rules = all.filter(({ group, rule }) => matches(group, rule, rule.alerts));
    const alerts = rules
      .flatMap((one) => one.rule.alerts.map((alert) => ({ ...one, alert })))
      .filter(({ group, rule, alert }) => matches(group, rule, [alert]))
      .sort((a, b) => b.alert.active_at_ms - a.alert.active_at_ms);
    const firing = alerts.filter(({ alert }) => alert.fired_at_ms).length;
    const failing = rules.filter(({ rule }) => rule.error).length;
    const byGroup = Map.groupBy(rules.slice(0, shown.rules), ({ group }) => group);
    patch(lists, [
      h(
        "section",
        "card active",
        heading(
          alerts.length > 0 ? `${count(firing)} firing, ${count(alerts.length - firing)} pending` : "No active alerts",
          failing > 0 && h("span", "bad", `${plural(failing, "rule")} cannot be evaluated`),
          rules.length < all.length && muted(`${count(rules.length)} of ${plural(all.length, "rule")}`),
        ),
        alerts.slice(0, shown.alerts).map((one) => alertRow(one, refresh)),
        more("alerts", alerts.length),
      ),
      ...groups
        .filter((group) => byGroup.has(group) || (group.rules.length === 0 && !param("q")))
        .map((group) => groupCard(group, (byGroup.get(group) ?? []).map(ruleRow), refresh)),
      more("rules", rules.length),
      destinations.length === 0 && h("p", "muted", noDestination()),
    ]);
  }

  async function follow() {
    if (signal.aborted) return;
    const startedAt = Date.now();
    if (!document.hidden) await refresh();
    // Many rules keep the server and the page busy for about a tenth of the time.
    setTimeout(follow, Math.max(REFRESH_MS, Math.min(REFRESH_MS_MAX, 10 * (Date.now() - startedAt))));
  }
  watch(["q"], signal, draw);
  setTimeout(follow, REFRESH_MS);
  const offers = groups.every(({ name }) => name !== FIRST_GROUP);
  return [notice, lists, ...(offers ? [card(firstRules("Rules for any product"))] : [])];
}

/** @param {Record<string, string>} annotations */
const notes = (annotations) =>
  Object.entries(annotations).map(([name, text]) => h("p", "note", muted(`${name}: `), text));

/** @param {{ group: Group, rule: Status, nth: number, alert: Alert }} entry @param {() => void} refresh */
function alertRow({ group, rule, nth, alert }, refresh) {
  const dismiss = async () => {
    const question = h("p", {}, "End this alert, although its data has not returned?");
    const body = { labels: alert.labels };
    await askUntilDone("Dismiss alert", "Dismiss", [question], () => json("alerts/dismiss", { body }));
    refresh();
  };
  return h(
    "article",
    { "data-key": JSON.stringify([group.name, nth, alert.labels]) },
    h("div", "state", alertBadge(alert)),
    h(
      "div",
      "about",
      h("div", "row", h("h3", {}, rule.name), labelBadges(alert.labels), alert.is_silenced && stateBadge("silenced")),
      notes(alert.annotations),
      h("p", "muted", situation(alert)),
    ),
    h(
      "div",
      "row actions",
      eventsLink(alert.link),
      action("Silence", () => addSilence(alert.labels).then(refresh)),
      alert.no_data_since_ms !== null && action("Dismiss", dismiss),
    ),
  );
}

/** @param {Group} group @param {HTMLElement[]} rows @param {() => void} refresh */
function groupCard(group, rows, refresh) {
  const remove = async () => {
    const question = h("p", {}, `Delete ${group.name} with its ${plural(group.rules.length, "rule")}?`);
    await askUntilDone("Delete group", "Delete", [question], () => deleteGroup(group));
    refresh();
  };
  return h(
    "section",
    { class: "card group", "data-key": group.name },
    heading(
      group.name,
      muted(`every ${spanText(group.interval_ms)}`),
      linkButton("Add a rule", link("alerts", { tab: "new", group: group.name })),
      action("Delete group", remove),
    ),
    rows,
  );
}

/** The parts of a rule beside its query, in words. @param {Row} text */
function conditionOf({ above, below, absent, errors, by, window, for: hold }) {
  const bounds = [above !== undefined && `above ${above}`, below !== undefined && `below ${below}`].filter(Boolean);
  const parts = [
    errors && `${errors.replaceAll("_", " ")} error groups`,
    absent && "missing",
    bounds.join(" or "),
    by && `by ${by.join(", ")}`,
    window && `within ${window}`,
    hold && `for ${hold}`,
  ];
  return parts.filter(Boolean).join(" ");
}

/** @param {{ group: Group, rule: Status, text: Row, nth: number }} entry */
function ruleRow({ group, rule, text, nth }) {
  const health = rule.evaluated_at_ms
    ? `${rule.error ? "Failed" : "Evaluated"} ${dateTime(rule.evaluated_at_ms)} in ${duration(rule.evaluation_ms)}`
    : "Not evaluated yet";
  const query = text.panel?.title || rule.query;
  return h(
    "article",
    { "data-key": JSON.stringify([rule.name, nth]) },
    h("div", "state", stateBadge(rule.kind === "record" ? "records" : rule.state), rule.error && stateBadge("failed")),
    h(
      "div",
      "about",
      h("div", "row", h("h3", {}, rule.name), labelBadges(rule.labels), h("span", "condition", conditionOf(text))),
      query && h("p", { class: "mono clip", title: rule.query }, muted(`${rule.kind} `), query),
      h("p", "muted", health),
      rule.error && h("p", "alert bad", rule.error),
      rule.warnings.map((warning) => h("p", "alert warn", warning)),
    ),
    h(
      "div",
      "row actions",
      linkButton("History", link("alerts", { tab: "history", group: group.name, rule: rule.name })),
      linkButton("Edit", link("alerts", { id: group.name, rule: rule.name, nth: nth || "" })),
    ),
  );
}
