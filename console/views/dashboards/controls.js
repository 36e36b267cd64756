/** @file The range, the refresh and the variables of a board, which are in the URL. */
import { h, place } from "../../lib/dom.js";
import { currentRange, rangeKey } from "../../lib/time.js";
import { param, refreshes, setParams } from "../../lib/url.js";
import { select } from "../../ui/parts.js";
import { rangePicker } from "../../ui/range.js";
import { lastOf, spanMs } from "./model.js";
import { currentValues, variableControl } from "./variables.js";

const INTERVALS = ["5s", "10s", "30s", "1m", "5m", "15m"];
const REFRESH_MS_MIN = 5000;
const VITALS = "event_type:vital";

/** @param {import("./model.js").Panel} panel */
const isOfVitals = ({ query }) =>
  /^(lcp|inp|cls|fcp|ttfb)$/.test(query.measure ?? "") || query.search?.startsWith(VITALS);

export class Controls {
  time = h("div", "row");
  variables = h("div", "row variables");
  #refresh = h("select", { "aria-label": "Automatic refresh" });
  /** @type {ReturnType<typeof variableControl>[]} */
  #controls = [];
  #built = { key: "", lifetime: new AbortController() };
  #signal;

  /** @param {AbortSignal} signal */
  constructor(signal) {
    this.#signal = signal;
    this.#refresh.onchange = () => setParams({ refresh: this.#refresh.value });
  }

  /** Applies the URL, with these defaults. @param {Partial<import("./model.js").Dashboard>} defaults @returns {import("./board.js").Source} */
  update({ range, refresh = "off", variables = [], panels = [] }) {
    const last = lastOf(range);
    // A dashboard of web vitals offers pages, and not the routes of servers.
    const search = panels.length > 0 && panels.every(isOfVitals) ? VITALS : "";
    const key = JSON.stringify([last, variables, search]);
    if (key !== this.#built.key) {
      this.#built.lifetime.abort();
      this.#built = { key, lifetime: new AbortController() };
      const signal = AbortSignal.any([this.#signal, this.#built.lifetime.signal]);
      this.#controls = variables.map((variable) => variableControl(variable, search, signal));
      place(this.time, [...rangePicker(signal, last), this.#refresh]);
      this.variables.replaceChildren(...this.#controls.map(({ element }) => element));
    }
    for (const { update } of this.#controls) update(last);
    const every = param("refresh", refresh);
    const labels = [...new Set(["off", ...INTERVALS, every])].map((one) => [
      one,
      one === "off" ? "Manually" : `Every ${one}`,
    ]);
    this.#refresh.replaceChildren(...select(Object.fromEntries(labels), every, {}).children);
    this.#refresh.value = every;
    const values = currentValues(variables);
    return {
      key: JSON.stringify([rangeKey(), last, values, refreshes]),
      read: () => ({ range: currentRange(last), variables: values }),
      refreshMs: every === "off" ? 0 : Math.max(REFRESH_MS_MIN, spanMs(every)),
    };
  }
}
