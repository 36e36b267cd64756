// The views of a shop, each with a bug.
import { boundary, getJson, invariant } from "./helpers.mjs";

export function applyCoupon({ name }) {
  invariant(name.startsWith("SALE"), `Unknown coupon "${name}"`);
}

export function checkout({ id, items }) {
  invariant(items?.length, `Cart ${id} is empty`);
}

export async function loadCart({ id }) {
  return (await getJson(`/carts/${id}`)).items;
}

export async function loadReviews({ id }) {
  return (await getJson(`/products/${id}/reviews`)).slice(0, 5);
}

export function renderHeader({ user }) {
  const greeting = `Hello, ${user.name}`;
  document.querySelector("#greeting").textContent = greeting;
}

export function renderLines({ lines }) {
  return lines.map((line) => line.product.name);
}

export function closeDialog({ onClose }) {
  onClose();
}

export function scrollToProduct({ id }) {
  document.querySelector(`#${id}`).scrollIntoView();
}

export const price = boundary(function Price({ id }) {
  return new Intl.NumberFormat("en", { style: "currency", currency: "€" }).format(id);
});

export const search = boundary(function Search({ name }) {
  return new RegExp(`(${name}`);
});

export async function loadBanner({ id }) {
  return await Promise.any([getJson(`/banners/${id}`), getJson("/banners/default")]);
}
