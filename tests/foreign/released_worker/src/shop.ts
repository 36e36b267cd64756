/** A shop without sign-in: each request names its user. */

import { $step, type Subscription } from "watershed-client";
import { joinTrace } from "watershed-client/workers";
import type { Cart } from "./cart";
import { connect, type Settings } from "./watershed";

export { Cart } from "./cart";

interface Env extends Settings {
  CART: DurableObjectNamespace<Cart>;
}

function priceOf(coupon: string): number {
  throw new TypeError(`no price for the coupon ${coupon}`);
}

/** One line of text for each event. */
async function follow(subscription: Subscription): Promise<Response> {
  await subscription.ready;
  const events = subscription[Symbol.asyncIterator]();
  const line = (text: string) => new TextEncoder().encode(`${text}\n`);
  const body = new ReadableStream({
    start: (lines) => lines.enqueue(line("following")),
    async pull(lines) {
      const { done, value } = await events.next();
      if (done) lines.close();
      else lines.enqueue(line(`${value.event_name} ${value.actor_id}`));
    },
    cancel: subscription.close,
  });
  return new Response(body, { headers: { "content-type": "text/plain", "content-encoding": "identity" } });
}

export default {
  async fetch(request, env, ctx) {
    const traceparent = joinTrace(request);
    const $ = connect(env, ctx, traceparent);
    const { pathname, searchParams } = new URL(request.url);
    const userId = searchParams.get("user") ?? "ada";
    const cart = env.CART.getByName(userId);

    switch (pathname) {
      case "/signup":
        console.log("new user", userId);
        await $.track.Signup({ userId, plan: "pro" });
        return new Response("welcome\n");
      case "/add": {
        const items = searchParams.getAll("item");
        const ids = await Promise.all(items.map((item) => cart.add(userId, item, traceparent)));
        // Without `await`, the response does not wait for Watershed.
        if (ids[0] === 1) $.track.Activation({ userId, item: items[0] });
        return Response.json(ids);
      }
      case "/checkout": {
        const total = await cart.checkout(userId, traceparent);
        if (total === 0) return new Response("the cart is empty\n", { status: 409 });
        $.track.Purchase({ userId, total });
        return Response.json({ total, trace: traceparent.split("-")[1] });
      }
      case "/coupon":
        try {
          return Response.json(priceOf("SPRING"));
        } catch (error) {
          console.error("coupon failed:", error);
          return new Response("try again later\n", { status: 500 });
        }
      case "/crash":
        throw new Error("the shop is closed");
      case "/live":
        return follow($.subscribe({ topics: ["track.**"] }));
      case "/report":
        return Response.json({
          signups: await $.track.Signup.count().since("7d"),
          revenue: await $.track.Purchase.sum("total").since("7d"),
          funnel: await $.track.funnel([$step("Signup"), $step("Activation"), $step("Purchase")]).within("7d"),
          cohorts: await $.track.cohort({ anchor: "Signup", activity: "Purchase", periods: 12, granularity: "week" }),
        });
      default:
        return new Response("not found\n", { status: 404 });
    }
  },
} satisfies ExportedHandler<Env>;
