/** @file The controls of the analytics forms. A change closes the list of people, which belongs to the old chart. */
import { h } from "../../lib/dom.js";
import { param, setParams } from "../../lib/url.js";
import { muted, select } from "../../ui/parts.js";

/** Waits until the focus has moved, because the form is rebuilt. @param {import("../../lib/url.js").Params} values */
export const change = (values) => setTimeout(() => setParams({ ...values, people: "" }));

/** @param {string} label @param {string} name of the URL parameter @param {import("../../lib/dom.js").Attributes} attributes */
export const textField = (label, name, attributes = { list: "event-names" }) =>
  h(
    "label",
    {},
    muted(label),
    h("input", {
      "aria-label": label,
      value: param(name),
      onchange: (event) => change({ [name]: event.target.value }),
      ...attributes,
    }),
  );

/** @param {string} label @param {string} name of the URL parameter @param {Record<string, string>} options */
export const choice = (label, name, options) =>
  h(
    "label",
    {},
    muted(label),
    select({ ...options, [param(name)]: options[param(name)] ?? param(name) }, param(name), {
      "aria-label": label,
      onchange: (event) => change({ [name]: event.target.value }),
    }),
  );
