/** The part of the Workers runtime that this package uses. */

declare module "cloudflare:workers" {
  /** Older runtimes lack it. */
  export const tracing: import("./calls.js").Tracing | undefined;
}
