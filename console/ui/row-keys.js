/** @file The keys `j` and `k` in all tables. They focus the first link or button of a row, so Enter opens it. */

/** @param {HTMLElement} page @param {1 | -1} step */
export function move(page, step) {
  const rows = [...page.querySelectorAll("tbody tr")].filter(
    (row) => row.checkVisibility() && !row.closest(".details"),
  );
  const at = [":focus-within", ".open", '[aria-current="true"]']
    .map((selector) => rows.findIndex((row) => row.matches(selector)))
    .find((index) => index >= 0);
  const row = rows[at === undefined ? 0 : at + step];
  const target = row?.querySelector("a[href], button:enabled") ?? row;
  if (!(target instanceof HTMLElement)) return;
  if (target === row) target.tabIndex = -1;
  target.focus();
}
