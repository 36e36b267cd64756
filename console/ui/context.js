/** @file The bar above every view: its tenant, its environment and its guide. */
import { ApiError, apiKey, json } from "../lib/api.js";
import { guideLink, param, setParams } from "../lib/url.js";
import { showFiring } from "./firing.js";

const [tenant, environment, unfiltered, guide] = ["tenant", "environment", "unfiltered", "guide"].map(
  (id) => /** @type {HTMLElement} */ (document.getElementById(id)),
);
tenant.onclick = async () => (await import("./choose.js")).chooseTenant();
environment.onclick = async () => (await import("./choose.js")).chooseEnvironment();

/** The tenant of requests that name none, and the key that it was requested with. @type {{ key?: string, name: string }} */
const implied = { name: "" };

const showTenant = () => tenant.lastElementChild?.replaceChildren(param("tenant", implied.name));

/** @param {Element} [entry] of the navigation; the manual has none, and needs no key */
export function showContext(entry) {
  showTenant();
  environment.lastElementChild?.replaceChildren(param("environment", "All"));
  const names = entry?.getAttribute("data-unfiltered")?.split(" ") ?? [];
  unfiltered.hidden = !(param("environment") && names.some((name) => name === "*" || param(name)));
  guide.setAttribute("href", guideLink(entry?.getAttribute("data-guide") ?? "use/console"));
  tenant.hidden = environment.hidden = !entry;
  if (entry) showFiring();
  if (entry && !param("tenant") && implied.key !== apiKey()) findTenant();
}

/** The view reports a failure, because its own requests fail too. */
async function findTenant() {
  implied.key = apiKey();
  tenant.ariaBusy = "true";
  try {
    implied.name = (await json("status")).tenant;
    showTenant();
  } catch (error) {
    implied.key = undefined;
    // A key for several tenants may imply none.
    if (error instanceof ApiError && error.isDenied) {
      const { tenants } = await json("tenants").catch(() => ({}));
      if (!param("tenant")) setParams({ tenant: tenants?.[0] }, { replace: true });
    }
  }
  tenant.ariaBusy = "false";
}
