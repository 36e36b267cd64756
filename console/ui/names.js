/** @file The names that a reader sees in place of those of the storage. Searches and SQL keep the stored ones. */

const FIELDS = new Map([["resource_ns", "environment"]]);
const TYPES = new Map([
  ["trace", "span"],
  ["snippet", "browser"],
  ["cdc", "change"],
]);

/** @param {string} field */
export const fieldLabel = (field) => FIELDS.get(field) ?? field;

/** @param {string} field @param {string} value */
export const valueLabel = (field, value) => (field === "event_type" && TYPES.get(value)) || value;
