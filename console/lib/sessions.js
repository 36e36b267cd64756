/** @file Summaries of sessions, for lists. */
import { json } from "./api.js";

/** @import { Row } from "./api.js" */

/** The given sessions, the newest first. @param {string[]} ids @param {AbortSignal} signal @returns {Promise<Row[]>} */
export const summarizeSessions = async (ids, signal) =>
  ids.length > 0 ? json("search/sessions", { body: { ids }, signal }) : [];

/** `mobile · Safari · DE` @param {Row} session */
export const deviceOf = ({ device, browser, country }) => [device, browser, country].filter(Boolean).join(" · ");
