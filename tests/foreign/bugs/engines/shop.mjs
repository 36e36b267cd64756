// Sixteen bugs whose stack traces or messages differ between the engines of browsers.

class PaymentError extends Error {
  /** @param {string} message */
  constructor(message) {
    super(message);
    this.name = "PaymentError";
  }
}

/** @param {any} state */
function pay({ card }) {
  if (!card) throw new PaymentError("card declined");
}

async function reserve() {
  await Promise.resolve();
  throw new Error("nothing is left to reserve");
}

async function order() {
  await reserve();
  document.title = "Ordered";
}

/** @param {string} sku */
function checkStock(sku) {
  if (sku) throw new Error(`no stock of "${sku}"`);
}

/** @param {any} state */
function addToCart({ sku }) {
  return checkStock(sku);
}

/** @param {any} state */
function readSettings({ html }) {
  document.title = JSON.parse(html).title;
}

/** @param {any} state */
function showDelivery({ sku }) {
  document.title = new Date(sku).toISOString();
}

/** @param {any} state */
function showBadge({ cart }) {
  const count = cart.lines.length;
  return count;
}

async function loadCart() {
  document.title = await (await fetch("/api/reset?cart")).text();
}

async function loadReviews() {
  document.title = await (await fetch("/api/reset?reviews")).text();
}

/** @param {any} state */
function showAddress({ address }) {
  const { street, city } = address;
  document.title = `${street}, ${city}`;
}

/** @param {any} state */
function listCoupons({ coupons }) {
  for (const coupon of coupons) document.title += coupon;
}

/** @param {any} state */
function share({ sku }) {
  document.title = new URL(sku).host;
}

/** @param {any} state */
function closeDialog({ cart }) {
  cart.close();
  document.title = "Closed";
}

function greet() {
  // @ts-expect-error The bug.
  document.title = visitorName;
}

/** @param {any} state */
function showTotal({ total }) {
  document.querySelector("#total").textContent = total;
}

/** @param {any} state */
function showSearch({ sku }) {
  document.title = decodeURIComponent(`${sku}%`);
}

/** @param {any} state */
function scrollToProduct({ total }) {
  document.querySelector(`#${total}`).scrollIntoView();
}

export const BUGS = {
  subclass: pay,
  "throw-after-await": order,
  "tail-call": addToCart,
  json: readSettings,
  date: showDelivery,
  "moved-expression": showBadge,
  "fetch-cart": loadCart,
  "fetch-reviews": loadReviews,
  "destructure-null": showAddress,
  "iterate-undefined": listCoupons,
  url: share,
  "not-a-function": closeDialog,
  "not-defined": greet,
  "null-element": showTotal,
  "uri-malformed": showSearch,
  "dom-selector": scrollToProduct,
};
