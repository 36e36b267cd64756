"""Runs each job, and reports its exception through the SDK that the environment names."""

import asyncio
from os import environ

import sentry_sdk
import shop
from helpers import run_all
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.trace import StatusCode

ID, NAME = int(environ["ID"]), environ["NAME"]
JOBS = {
    "query-missing-table": (shop.last_invoice, ID),
    "query-syntax": (shop.find_order, f"O'{NAME}"),
    "check-quantity": (shop.reserve, ID),
    "check-email": (shop.register, NAME),
    "receipt-key-id": (shop.send_receipt, {}),
    "ship-key-id": (shop.ship, {}),
    "ship-key-address": (shop.ship, {"id": ID}),
    "zero-division": (shop.unit_price, {"total": ID, "quantity": 0}),
    "wrapped-json": (shop.sync_prices, ID, f'{{"by": "{NAME}",'),
    "wrapped-lambda": (shop.sync_stock, ID, [{"count": 1}]),
    "task-group-value": (asyncio.run, run_all(shop.resize_image(f"{ID}px"))),
    "task-group-key": (asyncio.run, run_all(shop.convert_price("CHF"))),
}


def work(report):
    for bug, (job, *args) in JOBS.items():
        try:
            job(*args)
        except Exception as error:
            report(f"python/{bug}", error)


def to_sentry(bug, error):
    sentry_sdk.set_tag("bug", bug)
    sentry_sdk.capture_exception(error)
    sentry_sdk.flush(30)


def to_otlp(bug, error):
    with provider.get_tracer("shop").start_as_current_span("job", attributes={"bug": bug}) as span:
        span.record_exception(error)
        span.set_status(StatusCode.ERROR)


if environ["SDK"] == "sentry":
    sentry_sdk.init(server_name="shop")
    work(to_sentry)
else:
    provider = TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(OTLPSpanExporter()))
    work(to_otlp)
