// The agents' page. Tickets have no report, owner or history, which makes three different errors.
import { useEffect } from "react";
import { createRoot } from "react-dom/client";
import { createBrowserRouter, Link, RouterProvider, useParams, useRouteError } from "react-router";

/** @type {Record<string, any>[]} */
const TICKETS = [101, 102, 103, 104, 105, 106].map((id) => ({ id, subject: `Tea order ${id}` }));
const useTicket = () => TICKETS[Number(useParams().id) - 101];

customElements.define(
  "ticket-status",
  class extends HTMLElement {
    constructor() {
      super();
      this.attachShadow({ mode: "open" }).append("Waiting for an agent");
    }
  },
);

function Inbox() {
  /** @param {string} q */
  const remember = (q) => history.replaceState(history.state, "", `?${new URLSearchParams({ q })}`);
  return (
    <>
      <h1>Tickets</h1>
      <input aria-label="Search" onChange={(event) => remember(event.target.value)} />
      {TICKETS.map(({ id, subject }) => (
        <p key={id}>
          <Link to={`/tickets/${id}`}>{subject}</Link>
        </p>
      ))}
    </>
  );
}

function Ticket() {
  const ticket = useTicket();
  return (
    <>
      <h1>{ticket.subject}</h1>
      <p>
        <ticket-status />
      </p>
      <button type="button" onClick={() => alert(ticket.report.rows)}>Report</button>
      <button type="button" onClick={() => alert(ticket.owner.name)}>Owner</button>
      <button type="button" onClick={() => watershed.track("Reply Sent", { ticket: ticket.id })}>Reply</button>
      <Link to="history">History</Link>
    </>
  );
}

function History() {
  return <h1>{useTicket().history.length} changes</h1>;
}

function Crashed() {
  const error = useRouteError();
  useEffect(() => void watershed.captureError(error), [error]);
  return <h1>Something went wrong</h1>;
}

const router = createBrowserRouter([
  { path: "/", element: <Inbox /> },
  { path: "/tickets/:id", element: <Ticket /> },
  // With a second use, the minifier keeps the component as a named function.
  { path: "/tickets/:id/changes", element: <History />, errorElement: <Crashed /> },
  { path: "/tickets/:id/history", element: <History />, errorElement: <Crashed /> },
]);
createRoot(document.querySelector("main")).render(<RouterProvider router={router} />);
