"""Prints the order ID of each row in the database that the argument names."""

import sqlite3
import sys

db = sqlite3.connect(sys.argv[1])
if db.execute("SELECT 1 FROM sqlite_master WHERE name = 'orders'").fetchone():
    for (order,) in db.execute("SELECT id FROM orders"):
        print(order)
