"""Views with a bug each. Three at a time have the same exception and message."""

import json
from datetime import date
from decimal import Decimal

from django.contrib.auth.models import Group, Permission, User


def edit_user(key):
    return User.objects.get(pk=key)


def edit_group(key):
    return Group.objects.get(pk=key)


def revoke(key):
    return Permission.objects.filter(pk=key).delete()


def import_prices(key):
    return json.loads(key)


def import_stock(key):
    return json.loads(key)["stock"]


def read_settings(key):
    return json.loads(key).get("theme")


def show_day(key):
    return date.fromisoformat(key)


def show_week(key):
    return date.fromisoformat(key).isocalendar()


def show_month(key):
    return date.fromisoformat(key).month


def set_price(key):
    return Decimal(key)


def set_discount(key):
    return Decimal(key) / 100


def set_tax(key):
    return Decimal(key) * 2
