/** @file Express with Sentry's SDK handles a login. The SDK has no settings but SENTRY_DSN and a rate for traces. */
const Sentry = require("@sentry/node");

Sentry.init({ tracesSampleRate: 1 });
const express = require("express");

const app = express().use(express.json());
app.post("/login", ({ body }, response) => {
  console.info("login", body, JSON.stringify(body));
  Sentry.logger.info("login", body);
  Sentry.captureException(new Error("the audit log is full"), { extra: { body, old_password: body.password } });
  response.end();
});
const server = app.listen(0, "127.0.0.1", async () => {
  const password = `${process.env.PASSWORD}`;
  await fetch(`http://127.0.0.1:${server.address().port}/login`, {
    method: "POST",
    headers: { "content-type": "application/json", cookie: `remember=${password}`, "x-login": password },
    body: JSON.stringify({ user: "ann", password }),
  });
  server.close(() => Sentry.close(60_000));
});
