/** @file The SQL editor: a text area above a highlighted copy of its text, with completion. */
import { fields } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { complete, matching } from "../../ui/completion.js";

const KEYWORDS =
  `SELECT FROM WHERE GROUP BY ORDER HAVING LIMIT AS AND OR NOT IN IS NULL LIKE ILIKE BETWEEN CASE WHEN THEN
  ELSE END JOIN LEFT ON WITH UNION ALL DISTINCT DESC ASC INTERVAL FILTER OVER PARTITION EXPLAIN DESCRIBE`.split(/\s+/);
const TOKEN = /(--.*|'[^']*'?|\w+)/;

/** @param {string} token @param {number} index @param {string[]} tokens */
function highlight(token, index, tokens) {
  if (index % 2 === 0) return token;
  if (token.startsWith("--")) return h("span", "muted", token);
  if (/^['\d]/.test(token)) return h("span", "good", token);
  if (KEYWORDS.includes(token.toUpperCase())) return h("span", "keyword", token);
  return tokens[index + 1].startsWith("(") ? h("span", "warn", token) : token;
}

/** @param {string} text before the caret */
async function suggest(text) {
  const [word = "", after] = text.split(TOKEN).slice(-2);
  if (after !== "" || !/^[a-z_]\w+$/i.test(word)) return { start: 0, suggestions: [] };
  const { columns, functions } = await fields();
  const all = [
    ...columns.map(({ name, type, description }) => ({ label: name, hint: `${type}: ${description}`, insert: name })),
    { label: "events", hint: "table", insert: "events" },
    ...KEYWORDS.map((name) => ({ label: name, hint: "keyword", insert: `${name} ` })),
    ...functions.map((name) => ({ label: name, hint: "function", insert: `${name}(` })),
  ];
  return { start: text.length - word.length, suggestions: matching(all, word) };
}

/** @param {() => void} run */
export function editor(run) {
  const copy = h("pre", { "aria-hidden": true });
  const input = h("textarea", { "aria-label": "SQL statement", spellcheck: "false", autocapitalize: "off" });
  const element = h("div", "completion editor", copy, input);
  const paint = () => copy.replaceChildren(...input.value.split(TOKEN).map(highlight), "\n");
  complete(input, suggest);
  // Accepting a suggestion changes the text without an input event.
  for (const type of ["input", "keydown", "mousedown"]) element.addEventListener(type, paint);
  input.addEventListener("keydown", (event) => event.key === "Enter" && (event.ctrlKey || event.metaKey) && run());
  return {
    element,
    read: () => input.value.trim(),
    /** @param {string} text */
    write(text) {
      if (text !== input.value.trim()) input.value = text;
      paint();
    },
  };
}
