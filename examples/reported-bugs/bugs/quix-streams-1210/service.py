"""Reports the largest order of each customer in hopping windows, with Quix Streams."""

import os

from quixstreams import Application
from quixstreams.dataframe.windows import Max


def main() -> None:
    app = Application(
        broker_address=os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        consumer_group="statistics",
        auto_offset_reset="earliest",
        producer_extra_config={"acks": "all"},
        state_dir=os.environ["STATE_DIRECTORY"],
    )
    orders = app.dataframe(app.topic("orders"))
    windows = orders.hopping_window(duration_ms=10_000, step_ms=3_000)
    peaks = windows.agg(largest=Max("amount")).final(closing_strategy="partition")
    peaks.to_topic(app.topic("peaks"))
    app.run()


if __name__ == "__main__":
    main()
