/** @file "Why did they drop out?": what distinguishes those who left before a step from those who went on. */
import { h } from "../../lib/dom.js";
import { BLUE, count, duration, percent, points, RED } from "../../lib/format.js";
import { link, param, setParams } from "../../lib/url.js";
import { button, closeButton, empty, heading, linkButton, muted, swatch } from "../../ui/parts.js";
import { analyse, eventLabel } from "./scope.js";
import { funnelRequest, readSteps } from "./steps.js";

/** @import { Row } from "../../lib/api.js" */

const FEATURES_MAX = 40;
const ROWS_MAX = 8;
/** @type {Record<string, string>} */
const KINDS = { error: "bad", slow: "warn" };

/** @param {number} index of the step that was not reached @param {import("./scope.js").Scope} scope @param {AbortSignal} signal */
export async function dropoff(index, scope, signal) {
  const body = { funnel: await funnelRequest(scope), step: index + 1, limit: FEATURES_MAX, sample: !param("exact") };
  const { left, continued, features, too_few, share, followed_ms } = await analyse("dropoff", body, signal);
  return [
    heading(
      `Why did they drop out before ${eventLabel(readSteps()[index].name)}?`,
      swatch(`${count(left)} left`, RED),
      swatch(`${count(continued)} went on`, BLUE),
      share < 1 && button("Count all", () => setParams({ exact: "1" }), { class: "small" }),
      closeButton(() => setParams({ why: "", exact: "" })),
    ),
    features.length === 0
      ? empty(
          "Nothing sets them apart",
          "No error, slow request, release, property or trait is more frequent among those who left.",
        )
      : h("ol", {}, alike(features).slice(0, ROWS_MAX).map(row)),
    (features.length > 0 || share < 1) &&
      h(
        "footer",
        "muted",
        too_few && `With fewer than 10 ${scope.actor.many} on one side, these are leads, not evidence. `,
        share < 1 &&
          `Counts are estimated from ${percent(share)} of them, each followed for ${duration(followed_ms)}. `,
        "The strongest evidence is first. A difference need not be the cause.",
      ),
  ];
}

/** One failure or delay shows in each service that it passes, with the same figures. @param {Row[]} features */
const alike = (features) => [
  ...Map.groupBy(features, (one) => (one.kind in KINDS ? `${one.kind} ${one.left} ${one.continued}` : one)).values(),
];

/** @param {Row[]} features with the same figures */
function row([first, ...others]) {
  const { kind, label, left, left_share, continued, continued_share, difference, significant, trace_id } = first;
  /** @param {string} side @param {number} actors @param {number} share @param {string} color */
  const bar = (side, actors, share, color) =>
    h(
      "div",
      { class: "share", style: { "--share": `${share * 100}%`, "--color": color } },
      h("span", {}, h("b", {}, percent(share)), ` ${side} (${count(actors)})`),
    );
  return h(
    "li",
    {},
    h(
      "div",
      "what",
      h("div", {}, h("span", `badge ${KINDS[kind] ?? ""}`, kind), " ", h("b", {}, label)),
      muted(
        difference && `${points(difference.value)} points (${points(difference.low)} to ${points(difference.high)}) · `,
        significant ? h("b", "good", "significant") : "may be chance",
      ),
      others.length > 0 &&
        h(
          "details",
          "muted",
          h("summary", {}, `${count(others.length)} more with the same figures`),
          others.map((other) =>
            h(
              "div",
              {},
              other.trace_id ? h("a", { href: link("trace", { id: other.trace_id }) }, other.label) : other.label,
            ),
          ),
        ),
    ),
    h(
      "div",
      "shares",
      bar("of those who left", left, left_share, RED),
      bar("of the others", continued, continued_share, BLUE),
    ),
    h("div", "example", trace_id && linkButton("Example trace", link("trace", { id: trace_id }))),
  );
}
