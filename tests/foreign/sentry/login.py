"""Starlette with Sentry's SDK handles a login. The SDK has no settings but SENTRY_DSN and a rate for traces."""

import os

import sentry_sdk
from starlette.applications import Starlette
from starlette.responses import Response
from starlette.routing import Route
from starlette.testclient import TestClient

sentry_sdk.init(traces_sample_rate=1.0)


async def log_in(request):
    login = await request.json()
    sentry_sdk.logger.info("login", attributes=login)
    sentry_sdk.add_breadcrumb(message=f"login {login}")
    sentry_sdk.set_context("form", {"user": login["user"], "confirm_password": login["password"]})
    sentry_sdk.capture_exception(OSError("the audit log is full"))
    return Response()


password = os.environ["PASSWORD"]
client = TestClient(Starlette(routes=[Route("/login", log_in, methods=["POST"])]))
headers = {"cookie": f"remember={password}", "x-login": password}
client.post("/login", headers=headers, json={"user": "ann", "password": password}).raise_for_status()
sentry_sdk.flush(60)
