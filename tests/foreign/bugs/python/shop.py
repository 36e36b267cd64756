"""The jobs of a shop's worker, each with a bug."""

import asyncio
import json

from helpers import check, query_one, sync_step


def last_invoice(order):
    return query_one(f"SELECT * FROM invoices WHERE id = {order}")


def find_order(customer):
    return query_one(f"SELECT id FROM orders WHERE customer = '{customer}'")


def reserve(quantity):
    check(quantity <= 100, f"cannot reserve {quantity} items")


def register(email):
    check("@" in email, f"{email!r} is not an email address")


def send_receipt(order):
    return f"Receipt {order['id']}"


def ship(order):
    label = f"Parcel {order['id']}"
    return label, order["address"]


def unit_price(line):
    return line["total"] / line["quantity"]


@sync_step
def sync_prices(account, response):
    return account, json.loads(response)["prices"]


@sync_step
def sync_stock(account, rows):
    return account, sorted(rows, key=lambda row: row.count)


async def resize_image(width):
    await asyncio.sleep(0)
    return int(width)


async def convert_price(currency):
    await asyncio.sleep(0)
    return {"EUR": 1}[currency]
