/** @file The part of Markdown that the manual uses. Its pictures show the console, and are left out. */
import { h } from "../../lib/dom.js";

/** @import { Child } from "../../lib/dom.js" */

const INLINE =
  /(``.+?``|`[^`]+`|\*\*.+?\*\*|(?<![\w*])\*\w[^*`]*\*|\[(?:`[^`]*`|[^[\]`])+\]\([^)]+\)|<https?:[^>]+>|\\\W)/s;

/** @param {string} source @param {(target: string, label: Child[]) => Node} anchor @returns {HTMLElement[]} */
export function markdown(source, anchor) {
  /** @param {string} text @returns {Child[]} */
  const inline = (text) =>
    text.split(INLINE).map((part, at) => {
      if (at % 2 === 0) return part;
      const inner = part.slice(1, -1);
      if (part[0] === "\\") return part[1];
      if (part[0] === "`") return h("code", "mono", part[1] === "`" ? inner.slice(1, -1) : inner);
      if (part[0] === "*") return part[1] === "*" ? h("b", {}, inline(inner.slice(1, -1))) : h("i", {}, inline(inner));
      if (part[0] === "<") return anchor(inner, [inner]);
      const middle = inner.lastIndexOf("](");
      return anchor(inner.slice(middle + 2), inline(inner.slice(0, middle)));
    });
  /** @param {"th" | "td"} tag @param {string} line */
  const row = (tag, line) =>
    h(
      "tr",
      {},
      line
        .split(/(?<!\\)\|/)
        .slice(1, -1)
        .map((cell) => h(tag, {}, inline(cell.trim().replaceAll("\\|", "|")))),
    );
  /** @param {string[]} match */
  function table([text]) {
    const [head, , ...body] = text.trim().split("\n");
    return h(
      "div",
      { class: "scroll", tabindex: 0 },
      h(
        "table",
        {},
        row("th", head),
        body.map((line) => row("td", line)),
      ),
    );
  }
  /** @param {string[]} match */
  function list([text, marker]) {
    const indent = new RegExp(`^ {1,${marker.length}}`, "gm");
    const items = text
      .split(/^(?:\*|\d+\.) /m)
      .slice(1)
      .map((item) => h("li", {}, markdown(item.replace(indent, ""), anchor)));
    return marker === "* " ? h("ul", {}, items) : h("ol", { start: Number.parseInt(marker, 10) }, items);
  }
  /** @param {string[]} match */
  function heading([, marks, text]) {
    const name = text
      .toLowerCase()
      .replace(/[^\w -]/g, "")
      .replaceAll(" ", "-");
    return h(marks === "#" ? "h1" : marks === "##" ? "h2" : "h3", { "data-anchor": name }, inline(text));
  }
  /** @type {[RegExp, (match: string[]) => HTMLElement | undefined][]} */
  const kinds = [
    [/^(\n|<!--.*|!\[.*)/, () => undefined],
    [/^```[^\n]*\n(.*?)\n```/s, ([, code]) => h("pre", {}, code)],
    [/^( {4}.*\n*)+/, ([code]) => h("pre", {}, code.replace(/^ {4}/gm, "").trimEnd())],
    [/^(#+) (.*)/, heading],
    [/^(\|.*\n?)+/, table],
    [/^(?:(\* |\d+\. ).*\n*)(?:(?:\*|\d+\.| ) .*\n*)*/, list],
    [/^[^\n]+(\n(?!\* |1\. |```)[^\n]+)*/, ([text]) => h("p", {}, inline(text))],
  ];
  const blocks = [];
  for (let rest = source; rest;) {
    for (const [pattern, make] of kinds) {
      const match = pattern.exec(rest);
      if (!match) continue;
      blocks.push(make(match));
      rest = rest.slice(match[0].length);
      break;
    }
  }
  return blocks.filter((block) => block !== undefined);
}
