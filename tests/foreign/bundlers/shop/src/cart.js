/** @file Two bugs that throw through one helper. */
function check(isMet, message) {
  if (!isMet) throw new Error(message);
}

export function total(cart) {
  check(cart.items, "the cart is incomplete");
  return cart.items.length;
}

export function discount(cart) {
  check(cart.coupon, "the cart is incomplete");
  return cart.coupon.amount;
}

export const BUGS = { total, discount };
