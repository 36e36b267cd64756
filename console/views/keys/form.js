/** @file The form for a new API key, and the only display of its secret. */
import { apiKey, json, setApiKey } from "../../lib/api.js";
import { errorBox, h } from "../../lib/dom.js";
import { parseDuration } from "../../lib/time.js";
import { param } from "../../lib/url.js";
import { showForm } from "../../ui/dialogs.js";
import { button, card, heading, muted } from "../../ui/parts.js";

/** @import { Row } from "../../lib/api.js" */

const SCOPES = {
  ingest: "Send events",
  query: "Read events, and use this console",
  edit: "Change stored objects, such as the status of an error",
  admin: "All of these, delete events, and manage keys",
};

/** @param {string} label @param {string} hint @param {import("../../lib/dom.js").Attributes} attributes */
const field = (label, hint, attributes) =>
  h("label", "entry", h("b", {}, label), h("input", { autocomplete: "off", ...attributes }), muted(hint));

/** @param {Row[]} keys those that the caller manages @param {Row | undefined} own @param {(created?: Row) => void} done */
export function keyForm(keys, own, done) {
  // The first key closes an open node, so it should be one that can create others.
  const isFirst = keys.length === 0 && !apiKey();
  const tenant = isFirst
    ? "*"
    : param("tenant", own?.tenants.find((/** @type {string} */ name) => name !== "*") ?? "default");
  const scopes = Object.entries(SCOPES).map(([value, hint]) => {
    const checked = value === (isFirst ? "admin" : "query");
    return h(
      "label",
      "scope",
      h("input", { type: "checkbox", name: "scopes", value, checked }),
      h("b", {}, value),
      muted(hint),
    );
  });
  const failure = h("div");
  const create = h("button", "primary", "Create");
  const rate = { type: "number", min: 1, max: Number.MAX_SAFE_INTEGER };
  const form = h(
    "form",
    "stack pad",
    isFirst && h("p", "alert warn", "This node is open. Once it has a key, it refuses all requests without one."),
    h(
      "div",
      "entries",
      field("Name", "Who or what uses it", { name: "name" }),
      field("Tenants", "Separated by commas, or * for all", { name: "tenants", value: tenant, required: true }),
      field("Expires in", `Such as 12h or 90d. Empty: ${own?.expires_at_ms ? "with your key" : "never"}`, {
        name: "expires",
      }),
    ),
    h("fieldset", {}, h("legend", {}, h("b", {}, "Scopes")), scopes),
    h(
      "details",
      {},
      h("summary", "muted", "Web pages and rate limits"),
      h(
        "div",
        "entries",
        field("Origins", "Makes a public key, with only ingest", {
          name: "origins",
          placeholder: "https://shop.example",
        }),
        field("Events per second", "On each node. Empty: the default", { name: "events", ...rate }),
        field("Bytes per second", "On each node. Empty: the default", { name: "bytes", ...rate }),
      ),
    ),
    failure,
    h(
      "div",
      "row",
      create,
      button("Cancel", () => done()),
    ),
  );
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    create.disabled = true;
    try {
      const body = requestOf(new FormData(form));
      if (isFirst && !(await confirmFirst(body))) return;
      const created = await json("keys", { body });
      if (isFirst && created.key.scopes.includes("admin")) setApiKey(created.secret, false);
      done(created);
    } catch (error) {
      failure.replaceChildren(errorBox(error));
    } finally {
      create.disabled = false;
    }
  });
  return card(heading("New key"), form);
}

/** Asks before a first key that locks its creator out. @param {ReturnType<typeof requestOf>} key */
const confirmFirst = (key) =>
  (key.scopes.includes("admin") && key.tenants.includes("*") && !key.expires_in_ms) ||
  showForm("Create a first key that is no lasting admin key?", "Create anyway", [
    muted(
      "The node then refuses all requests without a key. Only a restart with admin_key_file gives you all rights again.",
    ),
    muted("Create a key with the scope admin, the tenant * and no expiry first."),
  ]);

/** @param {FormData} data */
function requestOf(data) {
  const text = (/** @type {string} */ name) => `${data.get(name)}`.trim();
  const list = (/** @type {string} */ name) =>
    text(name)
      .split(/[\s,]+/)
      .filter(Boolean);
  return {
    name: text("name"),
    scopes: data.getAll("scopes"),
    tenants: list("tenants"),
    origins: list("origins"),
    expires_in_ms: text("expires") ? parseDuration(text("expires")) : 0,
    events_per_second: Number(text("events")),
    bytes_per_second: Number(text("bytes")),
  };
}

/** @param {Row} created @param {() => void} close */
export function secretCard({ key, secret, warnings }, close) {
  const code = h("pre", "secret grow", secret);
  const select = () => {
    getSelection()?.selectAllChildren(code);
    // Unlike the clipboard API, this also works on plain HTTP.
    copy.textContent = document.execCommand("copy") ? "Copied" : "Selected";
  };
  const copy = button("Copy", select, { class: "primary" });
  return card(
    heading(`Created ${key.name || key.id}`),
    h(
      "div",
      { class: "stack pad", role: "status" },
      muted("Copy the key now. It cannot be shown again."),
      h("div", "row", code, copy, button("Done", close)),
      warnings.map((/** @type {string} */ warning) => h("p", "alert warn", warning)),
    ),
  );
}
