/** @file Keys: admins list, create and revoke the API keys of their tenants. */
import { ApiError, apiKey, json } from "../../lib/api.js";
import { errorBox, h } from "../../lib/dom.js";
import { dateTime, plural } from "../../lib/format.js";
import { submit } from "../../lib/url.js";
import { showForm } from "../../ui/dialogs.js";
import { button, empty, heading, muted, toolbar } from "../../ui/parts.js";
import { region } from "../../ui/region.js";
import { table } from "../../ui/table.js";
import { keyForm, secretCard } from "./form.js";

/** @import { Row } from "../../lib/api.js" */

const TONES = { active: "good", rotated: "warn", expired: "muted", revoked: "muted" };

/** @type {import("../../main.js").View} */
export default function keys(page) {
  /** @type {Row[]} */
  let known = [];
  const notice = h("div", "new-key");
  const list = region("card keys");
  const close = () => notice.replaceChildren();
  const done = (/** @type {Row | undefined} */ created) => {
    if (!created) return close();
    notice.replaceChildren(secretCard(created, close));
    notice.querySelector("button")?.focus();
    submit();
  };
  const open = () => {
    notice.replaceChildren(keyForm(known, known.find(isOwn), done));
    notice.querySelector("input")?.focus();
  };
  const create = button("Create key", open, { class: "primary", hidden: true });
  page.append(toolbar("API keys", h("span", "grow"), create), notice, list);
  return () =>
    list.load([], async (signal) => {
      try {
        known = (await json("keys", { signal })).keys;
      } catch (error) {
        if (!(error instanceof ApiError && error.reason === "scope")) throw error;
        return empty(
          "Only admins manage keys",
          "Your key does not have the scope admin. Enter one that has it in Settings, or ask an admin.",
        );
      }
      create.hidden = false;
      if (known.length === 0) return empty("No keys yet", "Create one for each application and each colleague.");
      const valid = known.filter(isValid).reverse();
      return [
        heading(plural(valid.length, "valid key")),
        keyTable([...valid, ...known.filter((key) => !isValid(key)).reverse()], (error) =>
          list.prepend(errorBox(error)),
        ),
      ];
    });
}

/** @param {Row} key */
const isOwn = (key) => key.id === apiKey().split("_")[1];

/** @param {Row} key */
function stateOf(key) {
  if (key.revoked_at_ms) return "revoked";
  if (key.expires_at_ms && key.expires_at_ms <= Date.now()) return "expired";
  return key.replaced_by ? "rotated" : "active";
}

/** @param {Row} key */
const isValid = (key) => ["active", "rotated"].includes(stateOf(key));

/** @param {Row[]} keys @param {(error: unknown) => void} failed */
function keyTable(keys, failed) {
  const name = (/** @type {Row} */ key) => [
    h("div", "clip", h("b", {}, key.name || "Unnamed"), " ", isOwn(key) && h("span", "badge", "your key")),
    h("div", "mono muted clip", [key.id, ...key.origins].join(" ")),
  ];
  const revokeButton = (/** @type {Row} */ key) =>
    isValid(key) &&
    button("Revoke", () => revoke(key).catch(failed), { class: "small", "aria-label": `Revoke ${key.name || key.id}` });
  return table(keys, [
    { title: "Key", sortBy: (key) => key.name, cell: name },
    { title: "State", sortBy: stateOf, cell: (key) => h("span", `badge ${TONES[stateOf(key)]}`, stateOf(key)) },
    { title: "Scopes", sortBy: (key) => `${key.scopes}`, cell: (key) => key.scopes.join(", ") },
    { title: "Tenants", wideOnly: true, sortBy: (key) => `${key.tenants}`, cell: (key) => key.tenants.join(", ") },
    ...Object.entries({ Created: "created_at_ms", Expires: "expires_at_ms", "Last used": "last_used_at_ms" }).map(
      ([title, field]) => ({
        title,
        wideOnly: true,
        sortBy: (/** @type {Row} */ key) => key[field] || undefined,
        cell: (/** @type {Row} */ key) => (key[field] ? dateTime(key[field]).slice(0, -3) : muted("never")),
      }),
    ),
    { title: "Action", numeric: true, cell: revokeButton },
  ]);
}

/** @param {Row} key */
async function revoke(key) {
  const isConfirmed = await showForm(`Revoke ${key.name || key.id}?`, "Revoke", [
    muted("Its requests are refused at once, and its streams end. This cannot be undone."),
    isOwn(key) && h("p", "alert warn", "You are signed in with this key."),
  ]);
  if (!isConfirmed) return;
  await json(`keys/${key.id}/revoke`, { body: {} });
  submit();
}
