/** @file Dashboards: their list, one of them (`name`), or a single panel (`panel`). */
import { appended } from "../../lib/dashboards.js";
import { errorBox } from "../../lib/dom.js";
import { param } from "../../lib/url.js";
import { region } from "../../ui/region.js";
import { dashboardPage } from "./dashboard.js";
import { listPage } from "./list.js";
import { singlePage } from "./single.js";

/** @type {import("../../main.js").View} */
export default function dashboards(page, signal) {
  const content = region("dashboards");
  const title = document.title;
  let shown = { key: "", lifetime: new AbortController(), update() {} };
  page.append(content);
  signal.addEventListener("abort", () => shown.lifetime.abort());

  /** @param {unknown} error */
  function fail(error) {
    shown.lifetime.abort();
    shown.key = "";
    content.replaceChildren(errorBox(error));
  }

  return async () => {
    const key = JSON.stringify([param("name"), param("panel"), appended]);
    if (key !== shown.key) {
      shown.lifetime.abort();
      shown = { key, lifetime: new AbortController(), update() {} };
      const { lifetime } = shown;
      document.title = title;
      content.replaceChildren();
      content.ariaBusy = "true";
      try {
        const open = param("panel") ? singlePage : param("name") ? dashboardPage : listPage;
        const update = await open(content, lifetime.signal);
        lifetime.signal.throwIfAborted();
        shown.update = update;
      } catch (error) {
        if (lifetime.signal.aborted) return;
        fail(error);
      }
      content.ariaBusy = "false";
    }
    try {
      shown.update();
    } catch (error) {
      fail(error);
    }
  };
}
