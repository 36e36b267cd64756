/** @file Three pages to record with rrweb. Each `step` runs in the page, ten times. */

/** @type {Record<string, { html: string, step: (step: number) => void }>} */
export const PAGES = {
  "random changes to a tree": {
    html: "<main><div>one <b>two</b><!-- note --></div><ul><li>a</li><li>b</li></ul></main>",
    step(step) {
      let state = 1 + step * 7919;
      const random = (/** @type {number} */ bound) => {
        state = (state * 48_271) % 2_147_483_647;
        return state % bound;
      };
      for (let change = 0; change < 25; change++) {
        const all = /** @type {HTMLElement[]} */ ([...document.querySelectorAll("main, main *")]);
        const [a, b] = [all[random(all.length)], all[random(all.length)]];
        const insert = (/** @type {Node} */ node) => a.insertBefore(node, a.childNodes[random(3)] ?? null);
        const add = () =>
          insert(Object.assign(document.createElement("div"), { innerHTML: `${step}.${change}<i>x</i>` }));
        [
          add,
          add,
          () => b.contains(a) || insert(b),
          () => a === all[0] || a.remove(),
          () => a.toggleAttribute("data-on"),
          () =>
            a.style.setProperty(
              ["color", "outline-color"][random(2)],
              ["red", "blue", ""][random(3)],
              ["", "important"][random(2)],
            ),
          () => a.firstChild instanceof Text && a.firstChild.appendData("!"),
        ][random(7)]();
      }
    },
  },
  "a form with scrolling and a second snapshot": {
    html: `<form><input value="start"><input type="checkbox"><input type="radio" name="r" value="1" checked><input type="radio" name="r" value="2">
      <select><option>s</option><option>m</option></select><textarea>note</textarea></form>
      <div style="height: 50px; overflow: auto"><p style="height: 900px">long</p></div><script>1</script>`,
    step(step) {
      const [text, box, first, second, size, note] = /** @type {HTMLInputElement[]} */ ([
        ...document.forms[0].elements,
      ]);
      text.value = `typed ${step} 😀`;
      note.value += `\nline ${step}`;
      size.value = step % 2 ? "s" : "m";
      for (const field of [text, note, size]) field.dispatchEvent(new Event("input", { bubbles: true }));
      box.click();
      (step % 3 ? first : second).click();
      document.querySelector("div")?.scrollTo(0, 40 * step);
      if (step === 5) Reflect.get(window, "rrweb").record.takeFullSnapshot();
    },
  },
  "style sheets, SVG, shadow roots and a frame": {
    html: `<link rel="stylesheet" href="/style.css"><style>p { color: green } @media screen { h1 { color: navy } }</style>
      <h1>Title</h1><p>text</p><svg viewBox="0 0 9 9"><linearGradient id="g"/></svg><section></section><iframe src="/inner"></iframe>`,
    step(step) {
      const sheet = document.styleSheets[2];
      const color = `rgb(${step}, 9, 9)`;
      const [rule, media] = /** @type {CSSStyleRule[]} */ ([...sheet.cssRules]);
      rule.style.setProperty("color", color);
      if (step % 3 === 2) media.deleteRule(media.cssRules.length - 1);
      else media.insertRule(`h1 { color: ${color} }`, media.cssRules.length);
      document.querySelector("svg")?.insertAdjacentHTML("beforeend", `<clipPath><circle r="${step}"/></clipPath>`);
      const host = document.body.appendChild(document.createElement("div"));
      host.attachShadow({ mode: "open" }).innerHTML = `<style>b { color: ${color} }</style><b>${step}</b>`;
      const adopted = new CSSStyleSheet();
      adopted.replaceSync(`section { color: ${color} }`);
      document.adoptedStyleSheets = [adopted];
      frames[0].document.body.append(`step ${step}`);
    },
  },
};

/** Describes the DOM in a frame, with form values, scroll positions and the effect of style sheets. Runs in the page. @param {HTMLIFrameElement} frame */
export function describeFrame(frame) {
  /** @param {any} node @param {string} indent @returns {string[]} */
  function describe(node, indent) {
    if (node.nodeType === Node.TEXT_NODE || node.nodeType === Node.COMMENT_NODE)
      return [`${indent}${node.nodeName} ${JSON.stringify(node.data)}`];
    let line = indent + node.nodeName;
    if (node.attributes) {
      // Both players leave an empty class behind the pointer, depending on where they were paused before.
      const attributes = [...node.attributes]
        .filter(({ name, value }) => name !== "class" || value)
        .map(({ name, value }) => `${name}=${value}`)
        .sort();
      const { color, fontSize } = getComputedStyle(node);
      line += JSON.stringify([attributes, node.value, node.checked, node.scrollTop, color, fontSize]);
    }
    // rrweb puts a placeholder into former scripts.
    const children =
      node.localName === "noscript" ? [] : [node.shadowRoot, node.contentDocument?.body, ...node.childNodes];
    return [line, ...children.filter(Boolean).flatMap((child) => describe(child, `${indent} `))];
  }
  return [frame.contentDocument?.title, ...describe(frame.contentDocument?.body, "")];
}
