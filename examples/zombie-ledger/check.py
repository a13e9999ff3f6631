"""Fails unless each balance in the database that the argument names matches the payments."""

import json
import os
import sqlite3
import sys
from collections import Counter
from pathlib import Path

expected: Counter[str] = Counter()
for line in Path(os.environ["SEEDLOG_INPUTS"]).read_text().splitlines():
    payment = json.loads(line)
    expected[payment["account"]] -= payment["amount"]

balances = dict(sqlite3.connect(sys.argv[1]).execute("SELECT name, balance FROM accounts"))
for account, balance in sorted(expected.items()):
    if balances.get(account) != balance:
        sys.exit(f"{account} has a balance of {balances.get(account, 0)}, expected {balance}")
