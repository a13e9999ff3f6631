"""Invoices orders in transactions, and numbers them by customer in a store with a changelog."""

import os
import tempfile
import threading
from collections.abc import Callable

from quixstreams import Application, State


def invoice(order: str, state: State) -> str:
    number = state.get("number", 0) + 1
    state.set("number", number)
    return f"invoice {number} for {order}"


def exit_if_slow(call: Callable[..., None]) -> Callable[..., None]:
    def guarded(*args: object, **kwargs: object) -> None:
        deadline = threading.Timer(60, os._exit, [1])
        deadline.start()
        try:
            call(*args, **kwargs)
        finally:
            deadline.cancel()

    return guarded


def main() -> None:
    with tempfile.TemporaryDirectory() as state_dir:
        app = Application(
            broker_address=os.environ["KAFKA_BOOTSTRAP_SERVERS"],
            consumer_group="billing",
            auto_offset_reset="earliest",
            processing_guarantee="exactly-once",
            state_dir=state_dir,
            producer_extra_config={"acks": "all", "max.in.flight": 1},
        )
        # librdkafka can block in this call after a broker restart (librdkafka 5511).
        app._producer.commit_transaction = exit_if_slow(app._producer.commit_transaction)
        orders = app.topic("orders", value_deserializer="str")
        invoices = app.topic("invoices", value_serializer="str")
        app.dataframe(orders).apply(invoice, stateful=True).to_topic(invoices)
        app.run()


if __name__ == "__main__":
    main()
