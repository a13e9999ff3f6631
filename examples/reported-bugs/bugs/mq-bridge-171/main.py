"""Runs the route in the named file until SIGINT or SIGTERM."""

import signal
import sys
from contextlib import suppress

from mq_bridge import Route

signal.signal(signal.SIGTERM, signal.default_int_handler)
with suppress(KeyboardInterrupt):
    Route.from_file(sys.argv[1]).run()
