"""Orders: Flask and PostgreSQL. Checkout has one query per item and calls the payment service."""
import logging
import os

import psycopg2
import requests
from flask import Flask, jsonify, request
from opentelemetry import metrics, trace
from opentelemetry.instrumentation.psycopg2 import Psycopg2Instrumentor

# The comment with the traceparent lets the trigger of schema.sql tie row changes to their trace.
Psycopg2Instrumentor().instrument(enable_commenter=True, skip_dep_check=True)
app = Flask("orders")
log = logging.getLogger("orders")
log.setLevel(logging.INFO)
placed = metrics.get_meter("orders").create_counter("orders.placed", unit="{order}")


def query(sql, *values):
    connection = psycopg2.connect(os.environ["DATABASE_URL"])
    try:
        with connection, connection.cursor() as cursor:
            cursor.execute(sql, values)
            return cursor.fetchall() if cursor.description else []
    finally:
        connection.close()


@app.before_request
def name_user():
    for header, attribute in (("x-user", "user.id"), ("x-session", "session.id")):
        if request.headers.get(header):
            trace.get_current_span().set_attribute(attribute, request.headers[header])


@app.get("/products")
def products():
    return jsonify([{"id": i, "name": n, "price": float(p)} for i, n, p in query("SELECT id, name, price FROM products ORDER BY id")])


@app.get("/products/<int:product>")
def one_product(product):
    # An unknown id raises IndexError.
    i, name, price = query("SELECT id, name, price FROM products WHERE id = %s", product)[0]
    return {"id": i, "name": name, "price": float(price)}


@app.post("/checkout")
def checkout():
    body = request.get_json()
    log.info("checkout started with %d items", len(body["items"]), extra={"customer": body["customer"]})
    total = 0
    for item in body["items"]:
        total += query("UPDATE products SET stock = stock - 1 WHERE id = %s RETURNING price", item)[0][0]
    if body.get("coupon"):
        # An unknown coupon raises KeyError.
        total -= {"TEA5": 5}[body["coupon"]]
    insert = "INSERT INTO orders (customer, total, status, note) VALUES (%s, %s, 'new', %s) RETURNING id"
    order = query(insert, body["customer"], total, body.get("note"))[0][0]
    if body.get("note"):
        log.info("order %d has the note %s", order, body["note"])
    answer = requests.post(os.environ["PAYMENTS_URL"] + "/charge", json={"order": order, "method": body["method"]}, timeout=10)
    status = "paid" if answer.ok else "failed"
    query("UPDATE orders SET status = %s, updated_at = now() WHERE id = %s", status, order)
    if not answer.ok:
        log.warning("payment for order %d failed with status %d", order, answer.status_code)
        return {"error": "payment failed"}, 402
    placed.add(1, {"method": body["method"]})
    log.info("order %d paid", order)
    return {"order": order, "total": float(total)}


app.run("127.0.0.1", int(os.environ["PORT"]))
