"""Creates the table of the ledger."""

import os

import psycopg

with psycopg.connect(os.environ["DATABASE_URL"]) as database:
    database.execute("CREATE TABLE invoices (id text PRIMARY KEY, total integer NOT NULL)")
