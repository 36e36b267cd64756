/** @file Opens every view over a busy day, for bench/busy_views.py. */
import { click, press, startBrowser, visit } from "./support/browser.mjs";

const { http, from, to, trace, session, user, steps, isProduct } = JSON.parse(process.argv[2]);
const { page, close } = await startBrowser();

// A read that reaches its deadline waits for the user.
await page.exposeFunction("continued", () => console.log("          the next one needed Continue"));
await page.addInitScript(() =>
  setInterval(() => {
    for (const button of document.querySelectorAll("#work button")) {
      if (button.textContent !== "Continue" || !button.checkVisibility()) continue;
      button.click();
      globalThis.continued();
    }
  }, 1000),
);

async function timed(name, act) {
  const began = performance.now();
  const error = await act().catch((error) => error.message.replace(/\s+/g, " ").slice(0, 400));
  console.log(`${((performance.now() - began) / 1000).toFixed(1).padStart(6)} s  ${name}  ${error ?? ""}`);
  if (error) process.exitCode = 1;
}

const open = (view, params = {}) =>
  timed(`${view} ${new URLSearchParams(params)}`, () => visit(page, { http }, view, { from, to, ...params }));

if (isProduct) {
  await open("people");
  await timed("a person", () => click(page.locator("td a")));
} else {
  await open("sql");
  const views = await page.locator("#views a").evaluateAll((links) => links.map((link) => link.pathname));
  for (const path of views) await open(path.split("/").pop());
  for (const q of [user, `person_id:${user}`]) await open("explore", { q });
  await open("trace", { id: trace });
  await open("trace", { q: `actor_id:${user} is_error:true` });
  await open("trace", { q: "service:svc4 is_error:true" });
  await open("session", { id: session });
  await open("people", { id: user });
  await open("logs", { tab: "patterns" });
  await open("errors");
  await timed("an error", () => click(page.locator("td a")));
  await open("compare");
  await timed("the slowest 5%", () => press(page, "Select the slowest 5%"));
  await open("dashboards", { name: "services" });
}
await open("analytics", { step: steps });
await timed("the drop-out report", () => press(page, `Why did they drop out before ${steps.at(-1)}?`));
for (const tab of ["counts", "cohorts", "sessions", "paths"]) await open("analytics", { tab });
await open("dashboards", { name: "product" });
await close();
