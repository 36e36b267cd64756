import assert from "node:assert/strict";
import { test } from "node:test";
import { $step, createTrackContext } from "watershed-client";
import { connect, range, take, url } from "./support.mjs";

async function shop() {
  const { $ } = connect();
  await $.track.Signup({ userId: "u1", plan: "pro" });
  await $.track.Signup({ userId: "u2", plan: "it's free" });
  await $.track.Signup({ userId: "u3", plan: "pro" }, { timestamp: Date.now() - 10 * 86_400_000 });
  await $.track.Activation({ userId: "u1" });
  await $.track.Activation({ userId: "u2" });
  await $.track.Purchase({ userId: "u1", total: 10, gift: true });
  await $.track.Purchase({ userId: "u1", total: 20.5 });
  return $;
}

test("counts, sums and averages", async () => {
  const $ = await shop();
  const { Signup, Purchase, Refund } = $.track;
  assert.equal(await $.track.Signup.count().since("7d"), 2);
  const figures = (event) =>
    Promise.all([event.count(), event.unique(), event.sum("total"), event.avg("properties.total"), event.max("total")]);
  assert.deepEqual(await figures(Purchase), [2, 1, 30.5, 15.25, 20.5]);
  assert.deepEqual(await figures(Refund), [0, 0, 0, null, null]);
  const filtered = [
    { total: 20.5 },
    { gift: true },
    { gift: null },
    "properties.total > 15",
    { gift: "x' OR '1' = '1" },
  ];
  assert.deepEqual(await Promise.all(filtered.map((filter) => Purchase.count().where(filter))), [1, 1, 1, 1, 0]);
  assert.equal(await Signup.count().where({ plan: "it's free" }).between(new Date(0), new Date()), 1);
  const groups = (points) => points.map(({ group, value }) => `${group} ${value}`);
  assert.deepEqual(groups(await Signup.count().by("plan")), ["it's free 1", "pro 2"]);
  assert.deepEqual(groups(await Purchase.count().by({ column: "actor_id" })), ["u1 2"]);
  assert.ok((await Signup.count().every("day").since("30d")).length >= 30);
  await assert.rejects(async () => Signup.count().since("a while"), { status: 400, message: /since/ });
});

test("funnels and cohorts", async () => {
  const $ = await shop();
  const actors = (rows) => rows.map((row) => row.actors);
  const funnel = await $.track.funnel([$step("Signup"), $step("Activation"), $step("Purchase")]).within("7d");
  assert.deepEqual(actors(funnel.steps), [3, 2, 1]);
  const split = await $.track
    .funnel(["Signup", $step("Purchase").where({ gift: true })])
    .within("1h")
    .by("plan");
  assert.deepEqual(
    split.map(({ steps }) => actors(steps)),
    [
      [1, 0],
      [2, 1],
    ],
  );
  assert.deepEqual(actors((await $.track.funnel(["Refund", "Signup"]).within("1h")).steps), [0, 0]);
  const cohorts = await $.track.cohort({ anchor: "Signup", activity: "Purchase", periods: 12, granularity: "week" });
  assert.deepEqual([actors(cohorts), cohorts.at(-1).entries[0].actors], [[1, 2], 1]);
});

test("sql has parameters, and keeps large integers exact", async () => {
  const $ = await shop();
  const text = '": 12345678901234567890 \\';
  const statement =
    "SELECT $1 AS text, $2 + 1 AS big, 0.12345678901234567 AS small, count(*) AS n FROM events WHERE timestamp > $3";
  assert.deepEqual(await $.sql(statement, [text, 2n ** 60n, new Date(Date.now() - 86_400_000)]), [
    { text, big: "1152921504606846977", small: 0.12345678901234566, n: 6 },
  ]);
  await assert.rejects($.sql("SELECT $1", [Number.NaN]), /parameter \$1: is NaN/);
  await assert.rejects($.sql("SELECT nothing FROM events"), { status: 400, message: /nothing/ });
  assert.deepEqual(await connect().$.sql("SELECT id FROM events"), [], "another tenant");
});

test("search has pages", async () => {
  const $ = await shop();
  const options = { columns: ["actor_id"], limit: 2, from: new Date(0) };
  const first = await $.search("event_name:Signup", options);
  const second = await $.search("event_name:Signup", { ...options, after: first[1]._cursor });
  assert.deepEqual(
    [...first, ...second].map((row) => row.actor_id),
    ["u2", "u1", "u3"],
  );
});

test("a token continues after the last event, also within a message", async () => {
  const { $ } = connect();
  await $.track.Tick({ userId: "u", n: -1 });
  let subscription = $.subscribe({ topics: ["track.Tick"] });
  await subscription.ready;
  await Promise.all(
    range(30).flatMap((n) => [$.track.Tick({ userId: "u", n, text: "ü\n" }), $.track.Tock({ userId: "u" })]),
  );
  const seen = [];
  for (const number of [1, 12, 17]) {
    seen.push(...(await take(subscription, number)).map((event) => event.properties));
    subscription = $.subscribe({ topics: ["track.Tick"], from: subscription.token });
  }
  assert.deepEqual(
    seen,
    range(30).map((n) => ({ n, text: "ü\n" })),
  );
  await subscription.ready;
  const waiting = take(subscription, 1);
  subscription.close();
  assert.deepEqual(await waiting, []);
});

test("a subscription that cannot start fails", async () => {
  await assert.rejects(take(connect().$.subscribe({ where: "nothing = 1" }), 1), { status: 400, message: /nothing/ });
  const unreachable = connect({ fetch: () => Promise.reject(new TypeError("refused")), maxRetries: 2 });
  await assert.rejects(unreachable.$.subscribe().ready, /refused/);
});

test("a gap is an error unless it is handled", async () => {
  const gap = { shard: 0, from_seq: 1, to_seq: 5, reason: "lost" };
  const messages = [{ type: "subscribed" }, { type: "gap", ...gap }, { type: "events", events: [{ id: "e" }] }];
  const body = messages.map((message) => `data: ${JSON.stringify({ ...message, token: "A" })}\n\n`).join("");
  const $ = createTrackContext({ url, fetch: async () => new Response(body) });
  await assert.rejects(take($.subscribe(), 1), /events 1 to 5 of shard 0 are missing/);
  const gaps = [];
  assert.deepEqual(await take($.subscribe({ onGap: (found) => gaps.push(found) }), 1), [{ id: "e" }]);
  assert.deepEqual(gaps, [gap]);
});
