/** The cart of one user. */

import { DurableObject } from "cloudflare:workers";
import { type Caller, connect } from "./watershed";

const PRICE = 12.5;
const ABANDONED_MS = 10_000;

export class Cart extends DurableObject {
  add(item: string, caller: Caller) {
    const $ = connect(this.ctx, caller);
    return $.observe("Cart.add", async () => {
      const count = this.#store(item);
      $.sendEvent({ verb: "item.added", source: `carts/${caller.userId}`, data: { item, count } });
      this.ctx.storage.kv.put("user", caller.userId);
      await this.ctx.storage.setAlarm(Date.now() + ABANDONED_MS);
    });
  }

  alarm() {
    const $ = connect(this.ctx, { userId: this.ctx.storage.kv.get("user") });
    return $.observe("Cart.alarm", () => $.track["Cart Abandoned"]());
  }

  /** Returns the total. */
  empty(caller: Caller) {
    return connect(this.ctx, caller).observe("Cart.empty", async () => {
      const total = this.#count() * PRICE;
      this.ctx.storage.kv.delete("count");
      await this.ctx.storage.deleteAlarm();
      return total;
    });
  }

  #count(): number {
    return this.ctx.storage.kv.get("count") ?? 0;
  }

  #store(item: string): number {
    if (item === "wool") console.log({ level: "warn", message: "stock low", item });
    this.ctx.storage.kv.put("count", this.#count() + 1);
    return this.#count();
  }
}
