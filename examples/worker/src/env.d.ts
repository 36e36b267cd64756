/** The variables and bindings of `wrangler.jsonc`. */

declare namespace Cloudflare {
  interface Env {
    WATERSHED_URL: string;
    WATERSHED_KEY?: string;
    RELEASE: string;
    HAS_TAIL: boolean;
    CART: DurableObjectNamespace<import("./cart").Cart>;
    RECEIPTS: Queue<import("./watershed").Caller>;
  }
}
