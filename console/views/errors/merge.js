/** @file Merges error groups, and separates them again. */
import { json } from "../../lib/api.js";
import { errorBox, h } from "../../lib/dom.js";
import { linkWith, navigate, submit } from "../../lib/url.js";
import { askUntilDone } from "../../ui/ask.js";
import { button, card, heading, muted } from "../../ui/parts.js";

/** @import { Row } from "../../lib/api.js" */

/** @param {string} fingerprint @param {string | null} into */
const merge = (fingerprint, into) => json(`errors/${fingerprint}/merge`, { body: { into } });

/** Offers the other groups of the same range, those of the same type first. @param {Row} group */
export async function mergeInto({ fingerprint, type, from, to }) {
  const target = h("select", { required: true });
  const note = muted("Its events then count there, and the other group's status applies. You can separate them again.");
  json(`errors?${new URLSearchParams({ from, to })}`).then(
    (/** @type {{ groups: Row[], is_truncated: boolean }} */ { groups, is_truncated }) => {
      if (is_truncated) note.after(muted("Rarer errors are not offered. Choose a shorter time range."));
      const others = groups.filter((one) => one.fingerprint !== fingerprint);
      for (const one of others.sort((a, b) => Number(b.type === type) - Number(a.type === type)))
        target.append(
          h(
            "option",
            { value: one.fingerprint },
            [one.type, one.message?.slice(0, 60), one.culprit].filter(Boolean).join(" · "),
          ),
        );
    },
    (error) => note.after(errorBox(error)),
  );
  const fields = [h("label", {}, "Error", target), note];
  if (await askUntilDone("Merge into another error", "Merge", fields, () => merge(fingerprint, target.value)))
    navigate(linkWith({ id: target.value, occurrence: "" }));
}

/** @param {Row} group */
export function mergedCard({ merged }) {
  const rows = merged.map((/** @type {string} */ fingerprint) => {
    const separate = () =>
      merge(fingerprint, null).then(
        () => submit(),
        (error) => row.after(errorBox(error)),
      );
    /** @type {HTMLElement} */
    const row = h("div", "pad row", h("span", "mono", fingerprint), button("Separate", separate, { class: "small" }));
    return row;
  });
  return rows.length > 0 && card(heading("Merged into this error"), rows);
}
