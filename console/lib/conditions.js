/** @file Conditions that select events, in SQL and as terms of a search. */

export const ACTIVITY_SQL = "event_type NOT IN ('metric', 'replay')";

/** @param {string} text @param {RegExp} plain */
const quoteUnless = (text, plain) =>
  plain.test(text) ? text : `"${text.replace(/["\\]/g, "\\$&").replaceAll("\n", "\\n").replaceAll("\r", "\\r")}"`;

/** Returns the term that matches exactly this value. @param {string} field @param {string} value */
export const term = (field, value, negated = false) =>
  `${negated ? "-" : ""}${quoteUnless(field, /^[a-z_][\w.]*$/)}:${quoteUnless(value, /^[\w./-]+$/)}`;

/** Returns a SQL string literal. @param {string} text */
export const quote = (text) => `'${text.replaceAll("'", "''")}'`;
