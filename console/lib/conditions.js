/** @file Conditions that select events, in SQL and as terms of a search. */

export const ERROR_SQL = "(outcome = 'error' OR log_level IN ('error', 'fatal'))";
/** What went wrong for a visitor: errors, and requests of the page that the server refused. */
export const FAILURE_SQL = `(${ERROR_SQL} OR event_type = 'snippet' AND http_status >= 400)`;
/** Page views and tracked events: what the analytics API calls any event. */
export const PRODUCT_SQL = "event_type IN ('track', 'page')";
export const ACTIVITY_SQL = "event_type NOT IN ('metric', 'replay')";

/** @param {string} text @param {RegExp} plain */
const quoteUnless = (text, plain) =>
  plain.test(text) ? text : `"${text.replace(/["\\]/g, "\\$&").replaceAll("\n", "\\n").replaceAll("\r", "\\r")}"`;

/** Returns the term that matches exactly this value. @param {string} field @param {string} value */
export const term = (field, value, negated = false) =>
  `${negated ? "-" : ""}${quoteUnless(field, /^[a-z_][\w.]*$/)}:${quoteUnless(value, /^[\w./-]+$/)}`;
