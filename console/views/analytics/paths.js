/** @file Paths: what people do after or before an event, as a tree whose boxes are as high as their share. */
import { h } from "../../lib/dom.js";
import { colorOf, count, percent, plural } from "../../lib/format.js";
import { param } from "../../lib/url.js";
import { card, empty, heading, muted } from "../../ui/parts.js";
import { table } from "../../ui/table.js";
import { change, choice, eventField, gapChoice } from "./form.js";
import { unknownEvent } from "./hints.js";
import { ANY, analyse, eventLabel, eventStep } from "./scope.js";

/** @import { Row } from "../../lib/api.js" */

const PATHS_MAX = 200;
const LISTED_MAX = 10;
/** A smaller box has no space for its label. */
const SHARE_MIN = 0.05;

const size = (/** @type {Row[]} */ paths) => paths.reduce((sum, { sessions }) => sum + sessions, 0);
const isBefore = () => param("direction") === "before";

/** @type {import("./view.js").Report} */
export const paths = {
  inputs: ["around", "direction", "depth", "label", "gap"],
  form: () => [
    choice("Paths", "direction", { after: "After", before: "Before" }),
    eventField("Event", "around", "The start of a session"),
    choice("Steps", "depth", { 2: "2", 3: "3", 4: "4", 5: "5", 7: "7" }, "4"),
    choice("Name pages by", "label", { path: "Their route", event: "Their event" }),
    gapChoice(),
  ],

  async chart(scope, signal) {
    const name = param("around", ANY);
    if (name === ANY && isBefore())
      return [card(empty("Choose an event", "Nothing comes before the start of a session."))];
    const depth = Number(param("depth", "4"));
    const request = scope.request({
      event: eventStep(name),
      direction: param("direction"),
      depth,
      limit: PATHS_MAX,
      gap: param("gap"),
      label: param("label") === "event" ? "" : "page",
      actor: scope.actor.id,
    });
    const response = await analyse("paths", request, signal);
    const { paths, sessions } = response;
    const hint = unknownEvent(response, name, (around) => change({ around }));
    if (sessions === 0) return [hint, card(empty("No paths", "No session has this event in this time range."))];
    const outward = paths.map((/** @type {Row} */ path) => ({
      ...path,
      labels: isBefore() ? path.labels.toReversed() : path.labels,
    }));
    const covered = size(paths) / sessions;
    const note =
      covered < 1
        ? `The ${paths.length} most frequent paths, with ${percent(covered)} of the sessions`
        : `A gap is where sessions ${isBefore() ? "begin" : "end"}`;
    const title = name === ANY ? "From the start" : `${isBefore() ? "Before" : "After"} ${eventLabel(name)}`;
    return [
      card(
        heading(`${title}: ${plural(sessions, "session")}`, muted(note)),
        h(
          "div",
          { class: "scroll pad", tabindex: 0 },
          h(
            "div",
            { class: isBefore() ? "tree before" : "tree", style: { "--columns": `${depth + 1}` } },
            branches(outward, 0, sessions, sessions),
          ),
        ),
      ),
      card(
        heading("The most frequent paths"),
        table(/** @type {Row[]} */ (paths).slice(0, LISTED_MAX), [
          { title: "Sessions", numeric: true, cell: (path) => count(path.sessions) },
          { title: "Share", numeric: true, cell: (path) => percent(path.share) },
          { title: "Path", cell: (path) => h("span", "path", path.labels.join(" → ")) },
        ]),
      ),
    ];
  },
};

/** @param {Row[]} paths that agree before `level` @param {number} level @param {number} parent their sessions @param {number} all @returns {HTMLElement} */
function branches(paths, level, parent, all) {
  const groups = [
    ...Map.groupBy(
      paths.filter(({ labels }) => labels.length > level),
      ({ labels }) => labels[level],
    ),
  ];
  const { large = [], small = [] } = Object.groupBy(groups, ([, group]) =>
    size(group) / all >= SHARE_MIN ? "large" : "small",
  );
  /** @param {string} label @param {number} sessions @param {Row[]} [group] */
  const branch = (label, sessions, group) =>
    h(
      "div",
      { class: "branch", style: { height: `${(100 * sessions) / parent}%` } },
      h(
        "div",
        {
          class: "box",
          title: `${label}: ${plural(sessions, "session")}`,
          style: group && { "--color": colorOf(label) },
        },
        sessions / all >= SHARE_MIN && [h("span", "clip", label), h("b", {}, percent(sessions / all))],
      ),
      group && branches(group, level + 1, sessions, all),
    );
  return h(
    "div",
    "branches",
    large.sort(([, a], [, b]) => size(b) - size(a)).map(([label, group]) => branch(label, size(group), group)),
    small.length > 0 && branch(`${count(small.length)} other`, size(small.flatMap(([, group]) => group))),
  );
}
