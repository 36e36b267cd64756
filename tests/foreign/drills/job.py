"""A job that began ten minutes ago, and ends with a query of a table.

Usage: opentelemetry-instrument python job.py DATABASE_URL TABLE
"""

import sys
import time

import psycopg
from opentelemetry import trace
from psycopg import sql

START_NS = time.time_ns() - 600 * 10**9

with (
    trace.get_tracer("job").start_as_current_span("report", kind=trace.SpanKind.CONSUMER, start_time=START_NS),
    psycopg.connect(sys.argv[1]) as connection,
):
    connection.execute(sql.SQL("SELECT count(*) FROM {}").format(sql.Identifier(sys.argv[2])))
