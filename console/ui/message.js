/** @file The text of a line in Logs and Explore. */
import { h } from "../lib/dom.js";
import { asText, exceptionOf, parsePayload } from "../lib/event.js";
import { colored } from "./ansi.js";

/** The members that hold the message of a line in JSON. */
const MESSAGES = ["msg", "message", "Message", "MESSAGE", "@message", "@mt", "@m", "event", "log"];

/** An object in JSON becomes its message and `name=value` for its other members. @param {string} text */
export function readable(text) {
  const members = /^\{\s*"/.test(text) ? parsePayload(text) : text;
  if (typeof members === "string") return { text, members: "" };
  const own = MESSAGES.find((name) => typeof members[name] === "string");
  const others = Object.entries(members)
    .filter(([name]) => name !== own)
    .map(([name, value]) => `${name}=${/^$|\s/.test(asText(value)) ? JSON.stringify(value) : asText(value)}`)
    .join(" ");
  return own ? { text: members[own], members: others } : { text: others, members: "" };
}

/** Of an exception, only what the line does not have yet is added. @param {import("../lib/api.js").Row} line */
export function message({ text, members, error_type, error_message }) {
  const unlessShown = (part = "") => (text.includes(part) || members.includes(part) ? "" : part);
  const exception = exceptionOf({ error_type: unlessShown(error_type), error_message: unlessShown(error_message) });
  return [colored(text), exception && h("span", "bad", ` ${exception}`), members && h("span", "muted", ` ${members}`)];
}
