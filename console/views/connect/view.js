/** @file Connect: how other tools read from this server. */
import { json } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { card, muted } from "../../ui/parts.js";
import { region } from "../../ui/region.js";
import { addresses, lineToCopy } from "../start/lines.js";
import { tools } from "./tools.js";

/** @type {import("../../main.js").View} */
export default function connect(page) {
  const list = region("stack connect");
  page.append(h("div", "start stack", h("h1", {}, "Connect"), list));
  return () =>
    list.load([], async (signal) => {
      // The key may imply the tenant. The server has checked its name, so it needs no quotes.
      const { grpc_port, pg_port, tenant } = await json("status", { signal });
      if (!tenant) throw new Error("The chosen tenant is not a valid name.");
      const server = { ...addresses(grpc_port), host: location.hostname, pgPort: pg_port, tenant };
      const keyHint = " Put a key with the scope query in the variable WATERSHED_KEY, or in place of API_KEY.";
      return [
        muted(`Read the events of the tenant ${tenant} with the tools that you have.${server.needsKey ? keyHint : ""}`),
        ...Object.entries(tools(server)).flatMap(([title, lines]) => [h("h2", {}, title), card(lines.map(lineToCopy))]),
      ];
    });
}
