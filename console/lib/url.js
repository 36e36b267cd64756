/** @file The state of a view is its URL, so that links, reload, back and forward restore it. */

/** @typedef {Record<string, string | number | string[] | undefined>} Params an empty value removes the parameter */

/** Parameters that carry over from view to view. */
const SHARED = ["tenant", "environment", "last", "from", "to"];

/** Counts navigations to the URL that is already shown; they reload the data. */
export let refreshes = 0;

export const currentView = () => location.pathname.split("/").pop() ?? "";

/** @param {string} name */
export const params = (name) => new URLSearchParams(location.search).getAll(name);

/** @param {string} name */
export const param = (name, fallback = "") => params(name)[0] || fallback;

/** @param {string} view @param {Params} values */
export function link(view, values = {}, query = new URLSearchParams()) {
  for (const [name, value] of Object.entries({
    ...Object.fromEntries(SHARED.map((key) => [key, param(key)])),
    ...values,
  })) {
    query.delete(name);
    for (const item of [value ?? ""].flat()) if (item !== "") query.append(name, `${item}`);
  }
  query.sort();
  return `./${view}${query.size > 0 ? "?" : ""}${query}`;
}

/** @param {string} page of the manual, such as `use/alerts#add-a-destination` */
export const guideLink = (page) => page.replace(/^[^#]*/, (id) => link("guide", { id }));

/** Returns the current URL with some parameters changed. @param {Params} values */
export const linkWith = (values) => link(currentView(), values, new URLSearchParams(location.search));

/** @param {string} url */
export function navigate(url, { replace = false } = {}) {
  if (replace) history.replaceState(null, "", url);
  else if (url === linkWith({})) refreshes++;
  else history.pushState(null, "", url);
  dispatchEvent(new PopStateEvent("popstate"));
}

/** Changes parameters, unless they have these values already. @param {Params} values */
export function setParams(values, { replace = false } = {}) {
  if (linkWith(values) !== linkWith({})) navigate(linkWith(values), { replace });
}

/** Changes parameters, or reloads the data if they stay the same. @param {Params} values */
export const submit = (values = {}) => navigate(linkWith(values));

/** Calls `apply` now and whenever one of the parameters changes. @param {string[]} names @param {AbortSignal} signal @param {() => void} apply */
export function watch(names, signal, apply) {
  let applied = "";
  const check = () => {
    const values = JSON.stringify(names.map(params));
    if (values === applied) return;
    applied = values;
    apply();
  };
  addEventListener("popstate", check, { signal });
  check();
}
