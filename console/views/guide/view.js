/** @file A page of the manual. It comes from the node, so it describes this release and needs no other host. */
import { h } from "../../lib/dom.js";
import { guideLink, param } from "../../lib/url.js";
import { region } from "../../ui/region.js";
import { markdown } from "./markdown.js";

/** The pages that `crates/protocols/build/console.rs` embeds. */
const SERVED = /^(start|send|use|operate|reference)\/[\w-]+$/;

/** @type {import("../../main.js").View} */
export default function guide(page) {
  const [id, content] = [param("id", "use/console"), region("card manual")];
  page.append(content);
  return async () => {
    await content.load([], async (signal) => {
      const response = SERVED.test(id) ? await fetch(`docs/${id}.md`, { signal }) : undefined;
      if (!response?.ok) throw new Error(`The manual has no page "${id}".`);
      const blocks = markdown(await response.text(), (target, label) => anchor(id, target, label));
      document.title = `${blocks[0].textContent} · Watershed`;
      return blocks;
    });
    content.querySelector(`[data-anchor="${CSS.escape(location.hash.slice(1))}"]`)?.scrollIntoView();
  };
}

/** Other files of the repository are named by their path. @param {string} id @param {string} target @param {import("../../lib/dom.js").Child[]} label */
function anchor(id, target, label) {
  if (/^https?:/.test(target)) return h("a", { class: "in-text", href: target, target: "_blank" }, label);
  const { pathname, hash } = new URL(target, `file:///docs/${id}.md`);
  const page = pathname.replace(/^\/docs\/(.*)\.md$/, "$1");
  return SERVED.test(page)
    ? h("a", { class: "in-text", href: guideLink(page + hash) }, label)
    : h("span", {}, label, h("span", "muted", ` (${pathname.slice(1)} in the repository)`));
}
