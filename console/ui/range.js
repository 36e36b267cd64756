/** @file The control for the time range in the URL. */
import { h } from "../lib/dom.js";
import { dateTime } from "../lib/format.js";
import { param, setParams, submit, watch } from "../lib/url.js";
import { button, select } from "./parts.js";

const RANGES = {
  "5m": "Last 5 minutes",
  "15m": "Last 15 minutes",
  "1h": "Last hour",
  "6h": "Last 6 hours",
  "1d": "Last 24 hours",
  "7d": "Last 7 days",
  "14d": "Last 14 days",
  "90d": "Last 90 days",
};

/** @param {AbortSignal} signal */
export function rangePicker(signal, fallback = "1h") {
  const picker = h("select", { "aria-label": "Time range" });
  const show = () => {
    const times = ["from", "to"].map((name) => dateTime(Date.parse(param(name))).slice(5));
    const current = param("from") ? "absolute" : param("last", fallback);
    const own = current in RANGES ? {} : { [current]: param("from") ? times.join(" – ") : `Last ${current}` };
    picker.replaceChildren(...select({ ...own, ...RANGES, custom: "Custom…" }, current, {}).children);
    picker.value = current;
  };
  picker.addEventListener("change", async () => {
    if (picker.value !== "custom") return setParams({ last: picker.value, from: "", to: "" });
    show();
    (await import("./dialogs.js")).editRange(fallback);
  });
  watch(["last", "from", "to"], signal, show);
  return [picker, button("Refresh", () => submit())];
}
