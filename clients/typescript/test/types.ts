// Compiled, never run.
import { $step, createTrackContext, StreamBridge } from "watershed-client";

interface Events {
  Signup: { plan: "free" | "pro" };
  Activation: { step?: number };
  Purchase: { total: number; coupon?: string };
}

const url = "http://127.0.0.1:4318";
const [$, any] = [createTrackContext<Events>({ url }), createTrackContext({ url })];

await $.track.Signup({ userId: "u1", plan: "pro" });
await $.track.Activation();
(await $.track.Signup.count().since("7d")) satisfies number;
(await $.track.Purchase.sum("total").where({ coupon: "SPRING" }).by("person.plan"))[0].group;
(await $.track.funnel([$step("Signup"), $step("Activation"), $step("Purchase")]).within("7d")).steps;
(await $.track.cohort({ anchor: "Signup", activity: "Purchase", periods: 12, granularity: "week" })).length;

await any.track.Signup({ userId: "u1", plan: "pro" });
(await any.track.Purchase.avg("total").where({ n: 1 }).since("7d")) satisfies number | null;
(await any.track.funnel([$step("Signup"), $step("Activation"), $step("Purchase")]).within("7d")).steps;
await any.track.cohort({ anchor: "Signup", activity: "Purchase", periods: 12, granularity: "week" });

// @ts-expect-error: an unknown event
$.track.Singup({ plan: "pro" });
// @ts-expect-error: an unknown property
$.track.Signup({ plan: "pro", plann: "pro" });
// @ts-expect-error: a wrong value
$.track.Signup({ plan: "gold" });
// @ts-expect-error: a missing property
$.track.Purchase({ userId: "u1" });
// @ts-expect-error: no properties
$.track.Purchase();
// @ts-expect-error: the sum of a text
$.track.Purchase.sum("coupon");
// @ts-expect-error: a filter with a wrong value
$.track.Signup.count().where({ plan: 1 });
// @ts-expect-error: an unknown step
$.track.funnel([$step("Singup")]);
// @ts-expect-error: an unknown anchor
$.track.cohort({ anchor: "Singup", activity: "*", periods: 1 });
// @ts-expect-error: an action that has not ended
new StreamBridge({ url }).sendAction({ verb: "pay", status: "pending" });
