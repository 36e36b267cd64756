/** @file What the list of rows and the history of a row share. */
import { h } from "../../lib/dom.js";
import { isGap, isRemoval } from "./changes.js";

/** @param {import("../../lib/api.js").Row} event */
export function operationBadge(event) {
  const tone = isRemoval(event) || isGap(event) ? "bad" : event.db_operation === "INSERT" ? "good" : "";
  return h("span", `badge ${tone}`, event.db_operation?.toLowerCase() ?? "change");
}
