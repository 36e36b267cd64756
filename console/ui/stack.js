/** @file A stack trace with the libraries' frames folded and the raising frame marked. */

import { h, loadStyle } from "../lib/dom.js";
import { withoutColors } from "../lib/format.js";

const FRAME = /^\s+File "|^\s+at |^\s*\d+: |^[^\s@]*@\S+:\d+$/;
const LIBRARY = new RegExp(
  [
    /(site|dist)-packages|\/lib\/python|<frozen |node_modules|[( ]node:|\(<anonymous>\)|-extension:\/\//,
    /\/rustc\/|\/rustlib\/|\.cargo\/(registry|git)|^\s*\d+: +(0x\w+ - )?<?((std|core|alloc|tokio)[:[]|rust_|__)/,
    /at (\S+\/)?(javax?|jakarta|jdk|sun|kotlinx?|scala|org\.(apache|eclipse|hibernate|springframework)|io\.(netty|grpc|opentelemetry))\./,
  ]
    .map((part) => part.source)
    .join("|"),
);

/** @typedef {{text: string, kind: "text" | "own" | "library"}} Part */

/** Splits a trace into frames, each with its lines of code or its path, and other lines. @param {string} text */
function partsOf(text) {
  /** @type {Part[]} */
  const parts = [];
  for (const line of text.trimEnd().split(/\r?\n/)) {
    const last = parts.at(-1);
    const isCode = /^\s+File "/.test(last?.text ?? "") && line.startsWith("    ");
    const isMappedCode = line.startsWith("      | ");
    const isPath = /^\s*\d+: /.test(last?.text ?? "") && /^\s+at /.test(line);
    if (last && (isCode || isMappedCode || isPath)) last.text += `\n${line}`;
    else parts.push({ text: line, kind: FRAME.test(line) ? "own" : "text" });
  }
  for (const part of parts) if (part.kind === "own" && isLibrary(part.text)) part.kind = "library";
  return parts;
}

/** A source map or an SDK marks the frames whose paths mislead. @param {string} frame */
const isLibrary = (frame) =>
  / \[library\]$/m.test(frame) || (!/ \[app\]$|^ {6}\| /m.test(frame) && LIBRARY.test(frame));

/** @param {string} text @returns {HTMLElement} */
export function stackTrace(text) {
  loadStyle("ui/stack.css");
  const parts = partsOf(withoutColors(text));
  const frames = parts.filter((part) => part.kind !== "text");
  const cause = parts.findLastIndex((part) => part.text.startsWith("Caused by: "));
  const isOwn = (/** @type {Part} */ part) => part.kind === "own";
  const raising = /^\s+File "/.test(frames[0]?.text ?? "")
    ? (frames.findLast(isOwn) ?? frames.at(-1))
    : (parts.slice(cause + 1).find(isOwn) ?? frames.find(isOwn) ?? frames[0]);
  const isFolded = (/** @type {Part | undefined} */ part) => part?.kind === "library" && part !== raising;
  const lines = h("div");
  for (let at = 0; at < parts.length;) {
    const folded = [];
    while (isFolded(parts[at])) folded.push(parts[at++].text);
    if (folded.length) {
      const summary = `${folded.length} library ${folded.length === 1 ? "frame" : "frames"}`;
      lines.append(h("details", {}, h("summary", {}, summary), h("pre", {}, folded.join("\n"))));
    } else {
      const part = parts[at++];
      lines.append(h("pre", part === raising ? "raising" : "", part.text || " "));
    }
  }
  return h("div", { class: "stack-trace", tabindex: 0, role: "group", "aria-label": "Stack trace" }, lines);
}
