/** @file The dialogs that choose the tenant and the environment. Their lists load only when they open. */
import { facets, json } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { bounds, currentRange } from "../lib/time.js";
import { param, setParams } from "../lib/url.js";
import { showForm } from "./dialogs.js";
import { button, muted } from "./parts.js";
import { region } from "./region.js";

const OFFERED_MAX = 100;
/** These choose among the services of one name, and may contradict the new choice. */
const OF_SERVICE = { namespace: "", in: "" };

/**
 * Resolves to a name that was clicked or typed.
 * @param {string} title @param {string} hint @param {import("../lib/dom.js").Attributes} attributes of the field
 * @param {(signal: AbortSignal) => Promise<string[]>} read @param {string} [none] the label of the empty name
 */
async function choose(title, hint, attributes, read, none) {
  const input = h("input", { autocomplete: "off", spellcheck: "false", autofocus: true, ...attributes });
  const offer = (/** @type {string} */ name, label = name) =>
    button(h("span", "clip", label), () => {
      input.value = name;
      input.closest("dialog")?.close("submit");
    });
  const list = region("row");
  list.load([], async (signal) => {
    const names = await read(signal);
    const draw = () => {
      const matches = names.filter((name) => name.includes(input.value));
      const more = matches.length > OFFERED_MAX && muted("Type to find others.");
      return h(
        "div",
        "row",
        matches.slice(0, OFFERED_MAX).map((name) => offer(name)),
        more,
      );
    };
    input.oninput = () => list.replaceChildren(draw());
    return names.length > 0 ? draw() : "None";
  });
  const content = [h("label", {}, "Name", input), muted(hint), list, none && h("div", {}, offer("", none))];
  return (await showForm(title, "Choose", content)) ? input.value : undefined;
}

export async function chooseTenant() {
  const read = async (/** @type {AbortSignal} */ signal) => (await json("tenants", { signal })).tenants;
  const tenant = await choose("Tenant", "With events in the last 30 days:", { pattern: "[!-~]*" }, read);
  if (tenant !== undefined) setParams({ tenant, environment: "", ...OF_SERVICE });
}

export async function chooseEnvironment() {
  /** @param {AbortSignal} signal */
  async function read(signal) {
    const found = await facets({ fields: ["resource_ns"], limit: 1000, ...bounds(currentRange("1d")) }, signal);
    return found.facets[0].values.map(({ value }) => value);
  }
  const hint = `With events in ${param("last") || param("from") ? "this time range" : "the last 24 hours"}:`;
  const environment = await choose("Environment", hint, {}, read, "All environments");
  if (environment !== undefined) setParams({ environment, ...OF_SERVICE });
}
