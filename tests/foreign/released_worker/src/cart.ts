/** The cart of one user. */

import { DurableObject } from "cloudflare:workers";
import { joinTrace } from "watershed-client/workers";
import { connect, type Settings } from "./watershed";

const PRICE = 12.5;

export class Cart extends DurableObject<Settings> {
  constructor(ctx: DurableObjectState, env: Settings) {
    super(ctx, env);
    ctx.storage.sql.exec("CREATE TABLE IF NOT EXISTS items (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT)");
  }

  add(user: string, item: string, caller: string): number {
    const $ = connect(this.env, this.ctx, joinTrace(caller));
    const insert = "INSERT INTO items (name) VALUES (?) RETURNING id";
    const { id } = this.ctx.storage.sql.exec<{ id: number }>(insert, item).one();
    if (item === "wool") console.warn("stock low:", item);
    // Each cart numbers its events from 1.
    $.sendEvent({ id, verb: "item.added", source: `carts/${user}`, actor: user, data: { item } });
    return id;
  }

  /** Returns the total, or 0 if nothing was ordered. */
  checkout(user: string, caller: string): number {
    const $ = connect(this.env, this.ctx, joinTrace(caller));
    const action = { id: crypto.randomUUID(), verb: "checkout", target: `carts/${user}`, actor: user };
    const total = this.ctx.storage.sql.exec("DELETE FROM items RETURNING id").toArray().length * PRICE;
    if (total === 0) {
      $.sendAction({ ...action, status: "failed", error: new RangeError("the cart is empty") });
    } else {
      $.sendAction({ ...action, status: "completed" });
      $.sendEvent({ verb: "order.placed", source: action.target, actor: user, actionId: action.id, data: { total } });
    }
    return total;
  }
}
