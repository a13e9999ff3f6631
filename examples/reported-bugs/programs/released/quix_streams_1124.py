"""Invoices orders at least once, and numbers them by customer in a store with a changelog."""

import os
import tempfile

from quixstreams import Application, State


def invoice(order: str, state: State) -> str:
    number = state.get("number", 0) + 1
    state.set("number", number)
    return f"invoice {number} for {order}"


def main() -> None:
    with tempfile.TemporaryDirectory() as state_dir:
        app = Application(
            broker_address=os.environ["KAFKA_BOOTSTRAP_SERVERS"],
            consumer_group="billing",
            auto_offset_reset="earliest",
            processing_guarantee="at-least-once",
            use_changelog_topics=True,
            state_dir=state_dir,
            producer_extra_config={"acks": "all", "max.in.flight": 1},
        )
        orders = app.topic("orders", value_deserializer="str")
        invoices = app.topic("invoices", value_serializer="str")
        app.dataframe(orders).apply(invoice, stateful=True).to_topic(invoices)
        app.run()


if __name__ == "__main__":
    main()
