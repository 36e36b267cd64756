/** @file The funnel: conversion and time from step to step. */
import { json, quote } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { count, duration, percent } from "../../lib/format.js";
import { param, params, setParams } from "../../lib/url.js";
import { button, empty, muted, stats } from "../../ui/parts.js";
import { change, choice } from "./form.js";

/** @import { Row } from "../../lib/api.js" */

/** @type {import("./view.js").Report} */
export const funnel = {
  inputs: ["step", "within"],
  defaults: (frequent) => ({ step: frequent.slice(0, 4), within: "1h" }),

  form() {
    const steps = [...params("step"), ""];
    const inputs = steps.map((value, index) =>
      h(
        "span",
        "step-input",
        h("input", {
          value,
          list: "event-names",
          "aria-label": `Step ${index + 1}`,
          placeholder: "Add a step",
          onchange: (event) => change({ step: steps.with(index, event.target.value) }),
        }),
        value &&
          button("×", () => change({ step: steps.with(index, "") }), { "aria-label": `Remove step ${index + 1}` }),
      ),
    );
    return [
      ...inputs,
      choice("Within", "within", {
        "10m": "10 minutes",
        "1h": "1 hour",
        "1d": "1 day",
        "7d": "7 days",
        "30d": "30 days",
      }),
    ];
  },

  async chart(scope, signal) {
    if (!param("step")) return [empty("Add the steps of a funnel", "A step is the name of an event, such as Signup.")];
    const body = { ...scope, steps: params("step").map((event) => ({ event })), within: param("within") };
    /** @type {Row[]} */
    const steps = (await json("analytics/funnel", { body, signal })).groups[0].steps;
    const last = steps[steps.length - 1];
    return [
      stats({ Conversion: percent(last.from_first), Entered: count(steps[0].actors), Completed: count(last.actors) }),
      h("div", "funnel scroll", steps.map(column)),
    ];
  },

  group([kind, position]) {
    const steps = params("step");
    const index = Number(position);
    const reached = `window_funnel(${quote(param("within"))}, timestamp, _shard, _seq, ${steps.map((step) => `event_name = ${quote(step)}`)})`;
    return {
      title: `${kind === "lost" ? "Dropped off before" : "Reached"} ${steps[index]}`,
      where: `event_name IN (${steps.map(quote)})`,
      having: `${reached} ${kind === "lost" ? "=" : ">"} ${index}`,
    };
  },
};

/** @param {Row} step @param {number} index @param {Row[]} steps */
function column(step, index, steps) {
  const lost = index > 0 ? steps[index - 1].actors - step.actors : 0;
  /** @param {string} kind @param {number} people @param {string} label */
  const bar = (kind, people, label) =>
    people > 0 &&
    button(label, () => setParams({ people: [kind, `${index}`] }), {
      class: kind,
      "aria-label": `${step.event}: ${label}`,
      style: { "--share": `${people / steps[0].actors}` },
    });
  return h(
    "div",
    "step",
    h(
      "div",
      "bars",
      bar("lost", lost, `${count(lost)} dropped off`),
      bar("reached", step.actors, `${count(step.actors)} · ${percent(step.from_first)}`),
    ),
    h("h2", "clip", muted(`${index + 1}. `), step.event),
    index > 0 && muted(`${percent(step.from_previous)} of the previous step`),
    typeof step.median_ms === "number" &&
      muted(`after ${duration(step.median_ms)} (median), ${duration(step.p90_ms)} (p90)`),
  );
}
