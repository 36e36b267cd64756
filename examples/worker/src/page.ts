/** The shop's only page. `/?user=ada` shops as Ada. */

import { html } from "hono/html";

export const page = (node: string) => html`<!doctype html>
<title>Shop</title>
<link rel="icon" href="data:,">
<script src="${node}/snippet.js" data-service="page" data-trace></script>
<button value="/signup">Sign up</button>
<button value="/cart/wool">Add wool</button>
<button value="/cart/pins">Add pins</button>
<button value="/checkout/good">Pay</button>
<button value="/checkout/slow">Pay through a slow bank</button>
<button value="/checkout/expired">Pay with an expired card</button>
<button value="/confirm">Confirm</button>
<output></output>
<script>
  const user = new URLSearchParams(location.search).get("user") ?? "ada";
  window.watershed?.identify(user);
  addEventListener("click", async ({ target }) => {
    if (!target.matches("button")) return;
    const headers = { "x-user": user, "x-session": window.watershed?.sessionId ?? "" };
    const response = await fetch(target.value, { method: "POST", headers });
    document.querySelector("output").value = target.value + ": " + (await response.text());
  });
</script>`;
