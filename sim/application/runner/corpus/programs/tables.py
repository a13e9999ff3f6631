"""Services that write the tables of shop.sql. Usage: tables.py FUNCTION FORM"""

import os

import psycopg
from service import CASE, FORM, Order, run

database = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)


def insert(order: Order) -> bool:
    statement = "INSERT INTO orders (id) VALUES (%s) ON CONFLICT DO NOTHING"
    return database.execute(statement, [order["id"]]).rowcount == 1


def oversell(order: Order) -> None:
    """The buggy form sells items that are not in stock."""
    with database.transaction():
        if insert(order):
            statement = "UPDATE stock SET remaining = remaining - 1 WHERE remaining > 0 OR %s"
            database.execute(statement, [FORM == "buggy"])


def lock_row(order: Order) -> None:
    database.execute("INSERT INTO busy VALUES (%s) ON CONFLICT DO NOTHING", [order["id"]])
    insert(order)
    database.execute("DELETE FROM busy WHERE id = %s", [order["id"]])


def swallow(order: Order) -> None:
    """Only the fixed form stops after a failed statement."""
    try:
        insert(order)
    except psycopg.errors.SerializationFailure:
        if FORM == "fixed":
            raise


def write_in_select(order: Order) -> None:
    """The buggy form ignores the failure of a write that looks like a query."""
    insert(order)
    try:
        database.execute("SELECT record_payment(id) FROM orders WHERE id = %s", [order["id"]])
    except psycopg.errors.SerializationFailure:
        if FORM == "fixed":
            raise


def second_step(order: Order) -> None:
    """The buggy form skips an order that exists, although it may be unfinished."""
    if insert(order) or FORM == "fixed":
        database.execute("UPDATE orders SET status = 'paid' WHERE id = %s", [order["id"]])


run(globals()[CASE])
