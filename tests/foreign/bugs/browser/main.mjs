// Adds a button for each action. `window.report` is the SDK, which is outside this bundle.
import * as shop from "./shop.mjs";

const state = { id: Number(window.env.ID), name: window.env.NAME, lines: [{}] };
const actions = {
  "invariant-coupon": [shop.applyCoupon],
  "invariant-cart": [shop.checkout],
  "fetch-cart": [shop.loadCart],
  "fetch-reviews": [shop.loadReviews],
  "header-undefined-name": [shop.renderHeader],
  "header-null-element": [shop.renderHeader, { user: state }],
  "lambda-undefined-name": [shop.renderLines],
  "not-a-function": [shop.closeDialog],
  "dom-selector": [shop.scrollToProduct],
  "cause-currency": [shop.price],
  "cause-regexp": [shop.search],
  "promise-any": [shop.loadBanner],
};

for (const [bug, [action, props = state]] of Object.entries(actions)) {
  const button = document.body.appendChild(document.createElement("button"));
  button.textContent = bug;
  button.addEventListener("click", async () => {
    try {
      await action(props);
    } catch (error) {
      await window.report(`browser/${bug}`, error);
    }
    button.remove();
  });
}
