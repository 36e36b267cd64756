/** @file Explains an empty result that comes from the name of an event. */
import { h } from "../../lib/dom.js";
import { button } from "../../ui/parts.js";

/** @import { Row } from "../../lib/api.js" */

/**
 * Returns a warning if no event in the time range of a response has this name.
 * @param {Row} response @param {string} name @param {(name: string) => void} replace
 */
export function unknownEvent({ coverage }, name, replace) {
  const missing = coverage.missing_events.find((/** @type {Row} */ one) => one.name === name);
  return (
    missing &&
    h(
      "p",
      "alert warn row hint",
      `No event in this time range is named "${name}".`,
      missing.nearest && button(`Use "${missing.nearest}"`, () => replace(missing.nearest), { class: "small" }),
    )
  );
}
