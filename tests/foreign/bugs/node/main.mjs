// Runs each handler, and reports its exception through the SDK that the environment names.
import * as shop from "./shop.mjs";

const id = Number(process.env.ID);
const name = process.env.NAME;
const orders = new shop.Orders();
const requests = {
  "require-email": [shop.createUser, { name }],
  "require-items": [shop.createOrder, { id }],
  "read-invoice": [shop.renderInvoice, { id }],
  "read-profile": [shop.loadProfile, { name }],
  "summary-undefined-id": [orders.summary.bind(orders), {}],
  "summary-undefined-length": [orders.summary.bind(orders), { customer: { id } }],
  "lambda-undefined-id": [orders.products.bind(orders), [{}]],
  "cause-json": [shop.importOrder, { id, name }],
  "cause-bigint": [shop.refund, { id }],
  "aggregate-url": [shop.notify, { hooks: [name] }],
  "aggregate-date": [shop.notify, { days: ["tomorrow"] }],
  "buffer-size": [shop.exportOrders, { id }],
};

async function serve(report) {
  for (const [bug, [handler, request]] of Object.entries(requests)) {
    try {
      await handler(request);
    } catch (error) {
      await report(`node/${bug}`, error);
    }
  }
}

const { reporter } = await import(`./${process.env.SDK}.mjs`);
await serve(reporter(process.env));
