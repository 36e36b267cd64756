// node drive.mjs visitors [N]: N browsers visit the shop. node drive.mjs load|coupons [SECONDS]: about one API call a second.
import { execSync } from "node:child_process";
import { chromium } from "playwright-core";

const { SHOP_URL, TELEMETRY_URL } = process.env;
const [mode = "visitors", amount = 12] = process.argv.slice(2);
const pause = (ms) => new Promise((done) => setTimeout(done, ms));
const MARKUP = `<img src=x onerror="window.ran=1"><script>window.ran=1</script>'"`;
const DESKTOP = {
  viewport: { width: 1280, height: 760 },
  userAgent: "Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36",
};
const PHONE = {
  viewport: { width: 390, height: 780 },
  userAgent: "Mozilla/5.0 (Linux; Android 10; K) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Mobile Safari/537.36",
};

const flush = (page) => page.evaluate(() => watershed.flush());

async function visit(browser, n) {
  const context = await browser.newContext(n % 4 === 3 ? PHONE : DESKTOP);
  const own = [SHOP_URL, TELEMETRY_URL].map((url) => new URL(url).origin);
  await context.route((url) => !own.includes(url.origin), (route) => route.abort());
  const page = await context.newPage();
  const click = (selector) => page.click(selector).then(() => pause(200));
  if (n === 5) await page.goto(`${SHOP_URL}/reset?token=reset-token-7731`).then(() => pause(1000)).then(() => flush(page));
  await page.goto(n % 2 ? SHOP_URL : `${SHOP_URL}/?utm_source=newsletter&utm_campaign=winter`);
  await page.waitForSelector(".banner");
  await page.mouse.wheel(0, 300);
  // Of every six visitors, one leaves at the home page, one at a product, and four try to pay.
  if (n % 6 !== 0) await click(`a[href="/product/${1 + (n % 3)}"]`);
  // The drop-out report counts errors from 2 s before a step. This one has nothing to do with the checkout.
  if (n % 6 !== 0 && n % 3 === 1) await click("#wish").then(() => pause(2000));
  if (n % 6 !== 0 && n % 6 !== 2) {
    await click("#add");
    await click("#login");
    await page.locator("#email").pressSequentially(`visitor${n}@example.com`, { delay: 20 });
    await page.locator("#password").pressSequentially("typed-secret-", { delay: 20 });
    if (n % 3 === 0) await click("#reveal");
    await page.locator("#password").pressSequentially("9042", { delay: 20 });
    await click("#send");
    await page.locator("#card").pressSequentially("4242424242424242", { delay: 10 });
    await page.selectOption("#method", n % 3 === 1 ? "invoice" : "card");
    if (n === 3) await page.fill("#note", MARKUP);
    await click("#pay");
    await page.waitForSelector("h1:text('Thank you'), .error:not(:empty)");
  }
  await pause(500);
  console.log(`visitor ${n} leaves at ${new URL(page.url()).pathname}`);
  // A browser that is closed takes the requests with it that are under way.
  await page.mouse.click(1, 300);
  await flush(page);
  await page.goto("about:blank");
  await pause(500);
  await context.close();
}

async function call(n) {
  if (n % 3) return fetch(`${SHOP_URL}/api/products${n % 3 === 1 ? "" : `/${n % 20 === 0 ? 99 : 1 + (n % 12)}`}`);
  const customer = `api${n % 7}`;
  const order = { customer, items: [1, 2, 3, 4, 5].slice(n % 4), method: n % 15 === 0 ? "invoice" : "card" };
  if (mode === "coupons" && n % 2) order.coupon = `WINTER${n}`;
  return fetch(`${SHOP_URL}/api/checkout`, { method: "POST", headers: { "content-type": "application/json", "x-user": customer }, body: JSON.stringify(order) });
}

if (mode === "visitors") {
  const args = ["--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"];
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? execSync("command -v chromium").toString().trim(), args });
  for (let n = 1; n <= amount; n++) await visit(browser, n);
  await browser.close();
} else {
  for (let n = 1; n <= amount; n++) await Promise.all([call(n).then((answer) => answer.text()).catch(console.error), pause(1000)]);
}
