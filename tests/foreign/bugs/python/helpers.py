"""Helpers that the shop's jobs share."""

import asyncio
import functools
import sqlite3

db = sqlite3.connect(":memory:")
db.execute("CREATE TABLE orders (id, customer)")


class SyncError(Exception):
    pass


def execute(sql):
    with db:
        return db.execute(sql)


def query(sql):
    return execute(sql).fetchall()


def query_one(sql):
    return query(sql)[0]


def check(ok, why):
    if not ok:
        raise ValueError(why)


def sync_step(step):
    @functools.wraps(step)
    def wrapper(account, *args):
        try:
            return step(account, *args)
        except Exception as error:
            raise SyncError(f"sync of account {account} failed") from error

    return wrapper


async def run_all(*jobs):
    async with asyncio.TaskGroup() as group:
        for job in jobs:
            group.create_task(job)
