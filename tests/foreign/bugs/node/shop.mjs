// The handlers of a shop's API, each with a bug.
import { readAsset, requireField, settle, withTransaction } from "./helpers.mjs";

export function createUser(body) {
  requireField(body, "email");
}

export function createOrder(body) {
  requireField(body, "items");
}

export async function renderInvoice({ id }) {
  return (await readAsset(`invoices/${id}.html`)).trim();
}

export async function loadProfile({ name }) {
  return JSON.parse(await readAsset(`profiles/${name}.json`));
}

export class Orders {
  summary(order) {
    const customer = order.customer.id;
    return { customer, count: order.items.length };
  }

  products(lines) {
    return lines.map((line) => line.product.id);
  }
}

export const importOrder = withTransaction(function parseOrder({ name }) {
  return JSON.parse(`{"customer": "${name}",}`);
});

export const refund = withTransaction(async ({ id }) => BigInt(id / 100));

async function callWebhook(address) {
  return new URL(address).host;
}

async function scheduleMail(day) {
  return new Date(day).toISOString();
}

export async function notify({ hooks = [], days = [] }) {
  await settle([...hooks.map(callWebhook), ...days.map(scheduleMail)]);
}

export function exportOrders({ id }) {
  return Buffer.alloc(100 - id);
}
