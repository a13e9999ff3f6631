"""Builds the inputs: Debezium's change events, with the operation that the argument names."""

import json
import sys


def field(name: str, kind: str) -> dict[str, object]:
    return {"field": name, "type": kind}


def struct(name: str, *fields: dict[str, object]) -> dict[str, object]:
    return {"type": "struct", "name": name, "fields": fields}


KEY = struct("shop.customers.Key", field("id", "int64"))
ROW = struct("shop.customers.Value", field("id", "int64"), field("name", "string"))
ENVELOPE = struct(
    "shop.customers.Envelope",
    ROW | {"field": "before", "optional": True},
    ROW | {"field": "after", "optional": True},
    struct("shop.Source", field("table", "string")) | {"field": "source"},
    field("op", "string"),
)


def main(operation: str) -> None:
    for line in sys.stdin:
        request = json.loads(line)
        key = {"id": int(request["entity"])}
        row = key | {"name": f"customer {request['token']}"}
        change = {
            "before": row if operation == "d" else None,
            "after": None if operation == "d" else row,
            "source": {"table": "customers"},
            "op": operation,
        }
        record = {
            "key": {"schema": KEY, "payload": key},
            "value": {"schema": ENVELOPE, "payload": change},
        }
        print(json.dumps(record), flush=True)


if __name__ == "__main__":
    main(sys.argv[1])
