"""Calls each view, and reports its exception through the SDK that the environment names."""

import inspect
from os import environ

import django
import sentry_sdk
from django.conf import settings
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor


def to_sentry():
    sentry_sdk.init(server_name="shop")

    def report(bug, error):
        sentry_sdk.set_tag("bug", bug)
        sentry_sdk.capture_exception(error)
        sentry_sdk.flush(30)

    return report


def to_otlp():
    provider = TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(OTLPSpanExporter()))

    def report(bug, error):
        with provider.get_tracer("shop").start_as_current_span("job", attributes={"bug": bug}) as span:
            span.record_exception(error)

    return report


def main():
    settings.configure(INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes"])
    django.setup()
    from depot import views

    report = to_sentry() if environ["SDK"] == "sentry" else to_otlp()
    for name, view in inspect.getmembers(views, inspect.isfunction):
        try:
            view(environ["NAME"])
        except Exception as error:
            report(f"installed/{name.replace('_', '-')}", error)
