"""The desk's API, which puts a job for each ticket on the queue. It also serves the page."""
import logging
import os
from pathlib import Path

from flask import Flask, request, send_from_directory
from opentelemetry import trace
from opentelemetry.instrumentation.utils import suppress_instrumentation
from worker import draft_answer

app = Flask("desk")
logging.getLogger("werkzeug").setLevel(logging.WARNING)


def release():
    return Path(__file__).with_name("dist") / ("1.0.0" if request.cookies.get("release") == "1.0.0" else "1.1.0")


@app.post("/api/tickets")
def create():
    trace.get_current_span().set_attribute("user.id", request.json["user"])
    # With the delay, the job starts after the response.
    job = draft_answer.apply_async((request.json["ticket"], request.json["text"]), countdown=0.2)
    return {"job": job.id}, 202


@app.get("/jobs/<job>")
def state(job):
    """Polling is not traced, so that the number of requests is known."""
    with suppress_instrumentation():
        return {"state": draft_answer.backend.get_state(job)}


@app.get("/assets/<name>")
def asset(name):
    return send_from_directory(release() / "assets", name)


@app.get("/")
@app.get("/tickets/<path:_>")
def page(_=None):
    return (release() / "index.html").read_text().replace("{{WATERSHED}}", os.environ["TELEMETRY_URL"])


app.run("127.0.0.1", int(os.environ["PORT"]))
