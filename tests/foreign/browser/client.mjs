// The TypeScript client in a page of another origin. It sends with a public key, and reads with a secret one.
// Usage: client.mjs ENDPOINT DIST PUBLIC_KEY QUERY_KEY (run in the folder that holds node_modules)
import { readdirSync, readFileSync } from "node:fs";
import { errorsOf, serve, withBrowser } from "./shared.mjs";

const [url, dist, publicKey, queryKey] = process.argv.slice(2);
const modules = readdirSync(dist).map((name) => [`/${name}`, ["text/javascript", readFileSync(`${dist}/${name}`)]]);
const site = await serve({ ...Object.fromEntries(modules), "*": ["text/html", "<!doctype html><title>Shop</title>"] });

async function inPage({ url, publicKey, queryKey }) {
  const { createTrackContext } = await import("/index.js");
  const [$, reader] = [publicKey, queryKey].map((key) => createTrackContext({ url, key, anonymousId: "a1" }));
  const subscription = reader.subscribe({ topics: ["track.**"] });
  await subscription.ready;
  await $.track.Signup({ plan: "pro" });
  await $.identify("u1");
  const names = [];
  for await (const event of subscription) if (names.push(event.event_name) === 2) break;
  const refused = await $.sql("SELECT 1").catch((error) => error.status);
  return { names, refused, users: await reader.track.Signup.count().by({ column: "person_id" }) };
}

const result = await withBrowser(async (context) => {
  const page = await context.newPage();
  errorsOf(page);
  await page.goto(`${site.url}/`);
  return page.evaluate(inPage, { url, publicKey, queryKey });
});
site.close();
console.log(JSON.stringify(result));
