/** @file Sign-in with a real provider, on three nodes behind a proxy that adds a path and takes them in turns. */
import assert from "node:assert/strict";
import { createHmac, generateKeyPairSync, sign } from "node:crypto";
import { writeFileSync } from "node:fs";
import { createServer, request as forward } from "node:http";
import { createRequire } from "node:module";
import { join } from "node:path";
import { after, test } from "node:test";
import { settled, startBrowser } from "./support/browser.mjs";
import { eventually, listen, startCluster, TARGET, temporaryFolder } from "./support/server.mjs";

const { default: Provider } = await import(createRequire(join(TARGET, "foreign/browser/")).resolve("oidc-provider"));
const PEOPLE = {
  ann: { email: "ann@shop.example", email_verified: true, groups: ["ops"] },
  bob: { email: "bob@shop.example", email_verified: true },
  eve: { email: "ann@shop.example", email_verified: false, groups: ["guests"] },
};
const SECRET = "a+b c%/:";

let turn = 0;
const proxy = createServer((request, response) => {
  const headers = { ...request.headers, "x-forwarded-prefix": "/events" };
  const url = nodes[turn++ % 3].http + request.url.replace("/events", "");
  request.pipe(
    forward(url, { method: request.method, headers }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode, answer.headers)),
    ),
  );
});
const base = `http://${await listen(proxy)}/events`;
const redirect_url = `${base}/console/sign-in`;

const providerServer = createServer();
const issuer = `http://${await listen(providerServer)}`;
const newKey = () => generateKeyPairSync("rsa", { modulusLength: 2048 });
const { privateKey, publicKey } = newKey();
const provider = new Provider(issuer, {
  clients: [
    { client_id: "watershed", client_secret: SECRET, redirect_uris: [redirect_url, `${base}/other/console/sign-in`] },
  ],
  jwks: { keys: [{ ...privateKey.export({ format: "jwk" }), kid: "one" }] },
  claims: { email: ["email", "email_verified"], groups: ["groups"] },
  cookies: { keys: ["test"] },
  pkce: { required: () => true },
  findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, ...PEOPLE[sub] }) }),
});
/** Changes the provider's next responses. */
let change = {};
provider.use(async (context, next) => {
  await next();
  if (context.path === "/token" && change.token) context.body.id_token = change.token(context.body.id_token);
  if (context.path === "/me") Object.assign(context.body, change.userinfo);
  if (change.callback && context.response.get("location")?.startsWith(redirect_url)) {
    const url = new URL(context.response.get("location"));
    url.searchParams.set(...change.callback);
    context.redirect(url.href);
  }
});
const [answer, used] = [provider.callback(), new WeakSet()];
// As if the provider closed an idle connection just as a node uses it again.
providerServer.on("request", (request, response) => {
  if (used.has(request.socket) && ["/token", "/me"].includes(request.url)) return request.socket.destroy();
  used.add(request.socket);
  answer(request, response);
});

const config = join(temporaryFolder(), "watershed.toml");
const settings = (more = "") => `[oidc]
${more}
issuer = "${issuer}"
client_id = "watershed"
client_secret = "${SECRET}"
redirect_urls = ["${redirect_url}"]
scopes = ["openid", "email", "groups"]
rules = [
  { group = "ops", tenants = ["acme"], scopes = ["admin"] },
  { domain = "shop.example", tenants = ["acme", "globex"], scopes = ["query"] },
]`;
writeFileSync(config, settings());
const nodes = await startCluster({ config, admin_key: crypto.randomUUID() });
const { page, close } = await startBrowser();
after(() => Promise.all(nodes.map((node) => node.kill())).then(close));

const keyOfTab = () => page.evaluate(() => sessionStorage.getItem("key"));
const withKey = (key, path, body, headers) =>
  nodes[turn++ % 3].request(path, body, { authorization: `Bearer ${key}`, ...headers });

const assertLogged = (pattern) => eventually(() => assert.match(nodes.map((node) => node.log()).join(""), pattern));

/** Resolves to the key, or to the error that the page shows. Without a name, the provider's session goes on. */
async function signIn(name, view = "logs?q=level%3Aerror") {
  await page.goto(`${base}/livez`);
  await page.evaluate(() => sessionStorage.clear());
  if (name) await page.context().clearCookies();
  await page.goto(`${base}/console/${view}`);
  const finished = page.waitForResponse(/sign-in\/finish/);
  await page.getByRole("button", { name: "Sign in with your company account" }).click();
  if (name) {
    await page.locator("[name=login]").fill(name);
    await page.locator("[name=password]").fill("any");
    await page.getByRole("button", { name: "Sign-in" }).click();
    await page.getByRole("button", { name: "Continue" }).click();
  }
  if (!(await finished).ok()) return { error: await page.locator("[role=alert]").innerText(), key: await keyOfTab() };
  await page.waitForURL(/console\/logs/);
  await settled(page);
  return { key: await keyOfTab() };
}

test("a group's member signs in, returns to their page, is named in the audit log, and signs out", async () => {
  const urls = [];
  page.on("request", (request) => urls.push(request.url()));
  const { key } = await signIn("ann");
  assert.equal(page.url(), `${base}/console/logs?q=level%3Aerror`);
  assert(!urls.some((url) => url.includes(key)));
  const [own] = (await (await withKey(key, "/v1/keys")).json()).keys;
  assert.deepEqual(
    [own.name, own.tenants, own.scopes, own.expires_at_ms - own.created_at_ms],
    ["ann@shop.example", ["acme"], ["admin"], 12 * 3_600_000],
  );
  const created = await (await withKey(key, "/v1/keys", { scopes: ["ingest"], tenants: ["acme"] })).json();
  assert.equal(created.key.expires_at_ms, 0, "a sender's key outlasts the session");
  assert.deepEqual(await (await withKey(created.secret, "/v1/sign-out", {})).json(), { is_revoked: false });

  await page.getByRole("button", { name: "Settings" }).click();
  await page.getByRole("button", { name: "Sign out" }).click();
  await page.getByRole("button", { name: "Sign in with your company account" }).waitFor();
  for (const _ of nodes) assert.equal((await withKey(key, "/v1/keys")).status, 401);
  const sql = "SELECT event_name FROM events WHERE actor_name = 'ann@shop.example' ORDER BY timestamp";
  const audit = await nodes[0].json("/v1/sql", { sql }, { "x-scope-orgid": "_audit" });
  assert.deepEqual(
    audit.map((row) => row.event_name),
    ["signed_in", "key.created", "signed_out"],
  );
});

test("an identity that no rule matches gets nothing, and a verified domain only its rights", async () => {
  const { error, key: none } = await signIn("eve");
  assert.match(error, /no rule gives ann@shop.example \(unverified, subject eve\) access/);
  await assertLogged(/matches ann@.*domain rules: .*email_verified is false\. group rules: none has .*\["guests"\]/);
  assert(!none);
  const { key } = await signIn("bob");
  assert.match(page.url(), /tenant=acme/);
  const query = (tenant) => withKey(key, "/v1/sql", { sql: "SELECT 1" }, { "x-scope-orgid": tenant });
  assert.deepEqual(
    [(await query("globex")).status, (await query("default")).status, (await withKey(key, "/v1/keys")).status],
    [200, 403, 403],
  );
});

const encode = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");
const rs256 = (key) => (text) => sign("sha256", Buffer.from(text), key).toString("base64url");
const token = (claims, header, signature = rs256(privateKey)) => ({
  token(original) {
    const [head, body] = original.split(".", 2).map((part) => JSON.parse(Buffer.from(part, "base64url")));
    const text = `${encode({ ...head, ...header })}.${encode({ ...body, ...claims })}`;
    return `${text}.${signature(text)}`;
  },
});
const hs256 = (secret) => (text) => createHmac("sha256", secret).update(text).digest("base64url");

test("a wrong issuer, audience, nonce, state, algorithm, signature or expiry is refused", async () => {
  for (const [wrong, message] of [
    [token({ iss: "https://other.example" }), /InvalidIssuer/],
    [{ callback: ["iss", "https://other.example"] }, /another issuer/],
    [token({ aud: "other" }), /InvalidAudience/],
    [token({ aud: ["watershed", "other"], azp: "other" }), /another audience/],
    [token({ nonce: "other" }), /wrong nonce/],
    [token({ nonce: undefined }), /wrong nonce/],
    [{ callback: ["state", "other"] }, /the state is not that of this tab/],
    [{ callback: ["code", "other"] }, /does not accept the code/],
    [token({}, { alg: "none" }, () => ""), /no algorithm with a public key/],
    [
      token({}, { alg: "HS256" }, hs256(publicKey.export({ type: "spki", format: "pem" }))),
      /no algorithm with a public key/,
    ],
    [token({}, {}, rs256(newKey().privateKey)), /InvalidSignature/],
    [token({}, { kid: "two" }), /its key is unknown/],
    [token({ exp: Math.floor(Date.now() / 1000) - 120 }), /ExpiredSignature/],
    [token({ exp: undefined }), /exp/],
    [{ userinfo: { sub: "ann" } }, /another subject/],
  ]) {
    change = wrong;
    const { error, key } = await signIn();
    assert.match(error ?? "signed in", message);
    assert(!key);
  }
  change = token({});
  assert((await signIn()).key, "the same token without a change is valid");
});

test("a wrong return address is refused, even if the provider knows it", async () => {
  const wrong = { redirect_url: `${base}/other/console/sign-in` };
  for (const [step, body] of [
    ["start", wrong],
    ["finish", { ...wrong, secret: "s", code: "c", state: "t" }],
  ]) {
    const response = await nodes[0].request(`/v1/sign-in/${step}`, body);
    assert.equal(response.status, 403);
    assert.match(await response.text(), /is not in the setting oidc.redirect_urls/);
  }
  await page.goto(`${redirect_url}?code=c&state=t`);
  await page.getByText("No sign-in was started in this tab.").waitFor();
});

test("a person has at most ten keys", async () => {
  for (let round = 0; round < 10; round++) await signIn();
  const { keys } = await nodes[0].json("/v1/keys");
  assert.equal(keys.filter((key) => key.name === "bob@shop.example" && !key.revoked_at_ms).length, 10);
});

/** Gives all nodes more settings. */
async function reload(more) {
  writeFileSync(config, settings(more));
  for (const node of nodes) {
    const before = node.log().length;
    process.kill(node.pid, "SIGHUP");
    await eventually(() => assert.match(node.log().slice(before), /are reloaded/));
  }
}

/** Signs in with exactly these claims about the person. Resolves to the key's name and scopes, or to the error. */
async function signInWith(claims, userinfo = {}) {
  const none = { email: undefined, email_verified: undefined, groups: undefined };
  change = { ...token({ ...none, ...claims }), userinfo: { ...none, ...userinfo } };
  const { key, error } = await signIn();
  const own = (await nodes[0].json("/v1/keys")).keys.find(({ id }) => id === key?.split("_")[1]);
  return error ?? `${own.name}: ${own.scopes}`;
}
const email = "cy@shop.example";

test("Entra ID: xms_edov verifies the token's address, and a key has a readable name without it", async () => {
  assert.equal(await signInWith({ email, xms_edov: true }, { email: "other@shop.example" }), `${email}: query`);
  assert.match(await signInWith({ email, xms_edov: false }, { email }), /no rule gives/);
  await assertLogged(/xms_edov is false/);
  assert.match(await signInWith({ _claim_names: { groups: "src1" } }), /no rule gives/);
  await assertLogged(/no claim email.*above 200 groups/);
  const name = `${email} (unverified, subject bob)`;
  assert.equal(await signInWith({ preferred_username: email, groups: ["ops"] }), `${name}: admin`);
  const sql = `SELECT event_name FROM events WHERE actor_name = '${name}' AND outcome = 'success'`;
  assert.deepEqual(await nodes[0].json("/v1/sql", { sql }, { "x-scope-orgid": "_audit" }), [
    { event_name: "signed_in" },
  ]);
});

test("Cloudflare Access: an address without a verification counts only with trust_email", async () => {
  assert.match(await signInWith({ email }, { email }), /no rule gives/);
  await assertLogged(/set oidc.trust_email/);
  await reload("trust_email = true");
  assert.equal(await signInWith({ email }, { email }), `${email}: query`);
  assert.match(await signInWith({ email, email_verified: false }), /no rule gives/);
});

test("Keycloak: groups_claim is a path", async () => {
  const roles = { realm_access: { roles: ["ops"] } };
  assert.match(await signInWith(roles), /no rule gives/);
  await assertLogged(/no claim groups .*"realm_access"/);
  await reload('groups_claim = "realm_access.roles"');
  assert.equal(await signInWith(roles), "bob: admin");
  assert.equal(await signInWith({}, roles), "bob: admin");
});

test("the provider's description of an error is shown as text", async () => {
  await page.evaluate(() => sessionStorage.setItem("sign-in", "{}"));
  await page.goto(`${redirect_url}?error=invalid_scope&error_description=No+scope+%3Cb%3Egroups`);
  await page.getByText("The provider refused: invalid_scope. No scope <b>groups").waitFor();
});
