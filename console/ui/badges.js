/** @file The type and the status of an event as badges. */
import { h } from "../lib/dom.js";
import { isError } from "../lib/event.js";
import { GREY, PALETTE } from "../lib/format.js";
import { valueLabel } from "./names.js";

const COLORED_TYPES = ["trace", "track", "cdc", "page", "vital", "metric", "tail"];

/** @param {import("../lib/api.js").Row} event */
export const statusBadge = ({ http_status }) =>
  http_status > 0 && h("span", http_status >= 400 ? "badge bad" : "badge", http_status);

/** @param {import("../lib/api.js").Row} event */
export function typeBadge(event) {
  const label = ((event.event_type !== "trace" && event.log_level) || valueLabel("event_type", event.event_type)).slice(
    0,
    7,
  );
  if (isError(event) || label === "warn") return h("span", isError(event) ? "badge bad" : "badge warn", label);
  const color = PALETTE[COLORED_TYPES.indexOf(event.event_type)] ?? GREY;
  return h("span", { class: "badge", style: { "--badge": color, "--tint": "22%" } }, label);
}
