/** @file The editor of a policy. A change is applied only after its preview. */
import { json } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { link, navigate, param, submit } from "../../lib/url.js";
import { showForm } from "../../ui/dialogs.js";
import { button, card, heading, linkButton, muted, select } from "../../ui/parts.js";
import { region } from "../../ui/region.js";
import { effects, previewOf, waiting } from "./preview.js";

/** @import { Row } from "../../lib/api.js" */

const LIMITS = {
  events_per_second: "Events a second, on each node",
  bytes_per_second: "Bytes a second, on each node",
  events_per_day: "Events a day",
  bytes_per_day: "Bytes a day",
};
const ACTIONS = { drop: "Drop", sample: "Keep a share of traces", remove: "Remove fields" };
/** @type {Record<string, string>} */
const VALUE_HINTS = { sample: "0.1", remove: "attributes.http.request.body, http_query" };
/** Names are limited to 100 bytes. */
const NAME_CHARACTERS_MAX = 25;

/** @param {AbortSignal} signal */
export async function policyPage(signal) {
  const query = `?defaults=${Boolean(param("defaults"))}&as_tenant=${Boolean(param("as_tenant"))}`;
  const stored = await json(`policy${query}`, { signal });
  const { tenant, version, policy, effective } = stored;
  const types = Object.fromEntries(Object.keys(effective.retention).map((type) => [type, type]));
  const retention = inputs({ default: "All other types", ...types }, policy.retention, effective.retention);
  const limits = inputs(LIMITS, policy.limits, effective.limits);
  const added = proposedRule(policy.rules ?? []);
  const rules = ruleList([...(policy.rules ?? []), ...added]);
  const result = region("card effects");
  let runs = 0;
  const read = () => ({ ...policy, version, retention: retention.read(), rules: rules.read(), limits: limits.read() });
  /** @param {boolean} applies */
  const run = (applies, options = query) =>
    result.load([runs++], async (loading) => {
      const body = read();
      const preview = await previewOf(options, body, loading);
      const title = preview.adds_loss ? "This change loses data" : "This changes what applies";
      const isNeeded = preview.adds_loss || preview.changes.length > 0;
      if (applies && (!isNeeded || (await showForm(title, "Apply it", effects(preview))))) {
        await json(`policy${options}`, { body });
        if (added.length > 0) navigate(link("usage", { tab: "policy" }));
        else submit();
      }
      return [heading("Preview"), h("div", "pad stack", effects(preview))];
    });
  if (added.length > 0) run(false);
  const other = param("defaults")
    ? linkButton("Policy of this tenant", link("usage", { tab: "policy" }))
    : linkButton("Defaults of all tenants", link("usage", { tab: "policy", defaults: 1 }));
  const isRestored = stored.waits.some((/** @type {Row} */ wait) => !wait.until);
  const confirm = button("Confirm the restored retention", () => run(true, `${query}&confirm_restore=true`));
  return [
    ...waiting(stored.waits),
    isRestored && h("div", "row", confirm),
    otherDocument(stored),
    card(
      heading(tenant === "*" ? "Default rules" : `Rules of ${tenant}`, other),
      h(
        "p",
        "pad muted",
        "The first rule that drops or samples an event decides. The operator's rules come first, then the tenant's, then the defaults.",
      ),
      rules.element,
    ),
    card(heading("Retention", muted("Such as 30d, 1y or forever")), retention.element),
    card(heading("Limits", muted("A number, or a size such as 10GiB. 0 is no limit")), limits.element),
    h(
      "div",
      "row",
      button("Apply", () => run(true), { class: "primary" }),
      button("Preview", () => run(false)),
      muted(version ? "All nodes obey the stored policy." : "No policy is stored."),
    ),
    result,
  ];
}

/** The document that applies beside the one in the editor. @param {Row} stored */
function otherDocument({ author, other_policy }) {
  if (!other_policy) return null;
  const edit = author === "operator" && linkButton("Edit it", link("usage", { tab: "policy", as_tenant: 1 }));
  const title = `The ${author === "operator" ? "tenant" : "operator"}'s document also applies`;
  return card(heading(title, edit), h("pre", "pad", JSON.stringify(other_policy, null, 2)));
}

/** The rule that a link proposes. @param {Row[]} stored @returns {Row[]} */
function proposedRule(stored) {
  const short = [...param("name")].slice(0, NAME_CHARACTERS_MAX - 1).join("") || "rule";
  const name = stored.some((rule) => rule.name === short) ? `${short} ${stored.length + 1}` : short;
  if (param("drop")) return [{ name, where: param("drop"), drop: true }];
  return param("remove") ? [{ name, remove: [param("remove")] }] : [];
}

/** An empty input shows the value that applies. @param {Record<string, string>} labels @param {Row} values @param {Row} effective */
function inputs(labels, values = {}, effective = {}) {
  const all = Object.entries(labels).map(([key, label]) => ({
    key,
    label,
    input: h("input", { value: `${values[key] ?? ""}`, placeholder: `${effective[key] ?? ""}`, autocomplete: "off" }),
  }));
  const filled = () => all.filter(({ input }) => input.value.trim());
  return {
    element: h("div", "pad values", ...all.map(({ label, input }) => h("label", {}, label, input))),
    read: () => Object.fromEntries(filled().map(({ key, input }) => [key, input.value.trim()])),
  };
}

/** @param {Row[]} stored */
function ruleList(stored) {
  /** @type {Map<HTMLElement, () => Row>} */
  const readers = new Map();
  const list = h("div", "stack");
  /** @param {Row} rule */
  function add({ name = "", where = "", sample, remove }) {
    const title = h("input", { "aria-label": "Name", placeholder: "Name", value: name });
    const search = h("input", { "aria-label": "Search", class: "mono", placeholder: "level:debug", value: where });
    const value = h("input", { "aria-label": "Share or fields", value: `${sample ?? remove?.join(", ") ?? ""}` });
    const show = () =>
      Object.assign(value, { disabled: action.value === "drop", placeholder: VALUE_HINTS[action.value] ?? "" });
    const action = select(ACTIONS, sample ? "sample" : remove ? "remove" : "drop", {
      "aria-label": "Action",
      onchange: show,
    });
    const row = h("div", "policy-rule", title, search, action, value);
    const forget = () => readers.delete(row) && row.remove();
    row.append(button("Delete", forget, { "aria-label": `Delete the rule ${name}` }));
    show();
    readers.set(row, () => {
      const fields = value.value.split(",").map((field) => field.trim());
      const values = /** @type {Row} */ ({ drop: true, sample: Number(value.value), remove: fields });
      return { name: title.value, where: search.value, [action.value]: values[action.value] };
    });
    list.append(row);
    return title;
  }
  stored.forEach(add);
  const more = h(
    "div",
    "row",
    button("Add a rule", () => add({}).focus()),
  );
  return { element: h("div", "pad stack", list, more), read: () => [...readers.values()].map((read) => read()) };
}
