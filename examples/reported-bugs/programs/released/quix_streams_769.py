"""Adds each order to its customer's balance, which a new instance restores from a changelog."""

import os
import tempfile
from typing import Any

from quixstreams import Application, State


def invoice(order: dict[str, Any], state: State) -> dict[str, Any]:
    balance = state.get("balance", 0) + order["amount"]
    state.set("balance", balance)
    return order | {"balance": balance}


def main() -> None:
    with tempfile.TemporaryDirectory() as state_dir:
        app = Application(
            broker_address=os.environ["KAFKA_BOOTSTRAP_SERVERS"],
            consumer_group="billing",
            auto_offset_reset="earliest",
            use_changelog_topics=True,
            state_dir=state_dir,
            producer_extra_config={"acks": "all", "max.in.flight": 1},
        )
        orders = app.topic("orders", value_deserializer="json")
        invoices = app.topic("invoices", value_serializer="json")
        app.dataframe(orders).apply(invoice, stateful=True).to_topic(invoices)
        app.run()


if __name__ == "__main__":
    main()
