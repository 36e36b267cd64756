/** @file The names of stored dashboards. */
import { json } from "./api.js";

/** @param {string} name */
export const pathOf = (name) => `dashboards/${encodeURIComponent(name)}`;

/** Returns the name. It comes from the title, and replaces no other dashboard, stored or ready-made. @param {{ title: string, panels: object[] }} dashboard */
export async function createDashboard(dashboard) {
  const words = dashboard.title.toLowerCase().match(/[\p{L}\p{N}]+/gu) ?? ["dashboard"];
  const stem = [...words.join("-")].slice(0, 40).join("");
  const exists = (/** @type {string} */ name) => json(pathOf(name)).then(Boolean, () => false);
  let name = stem;
  for (let number = 2; await exists(name); number++) name = `${stem}-${number}`;
  await json(pathOf(name), { body: dashboard });
  return name;
}
