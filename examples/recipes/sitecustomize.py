"""Measures every Python process that has this directory on its PYTHONPATH with coverage.py.

`coverage run` saves only at the exit, which an instance that gets SIGKILL never reaches.
"""

import atexit
import tempfile
import threading
import time
from pathlib import Path

import coverage


def save_every_second() -> None:
    while True:
        time.sleep(1)
        measurement.save()


# Process IDs and random numbers repeat between trials. mkdtemp tries names until one is free.
directory = tempfile.mkdtemp(prefix="instance-", dir=Path(__file__).parent)
measurement = coverage.Coverage(data_file=f"{directory}/lines", source=["."], omit=[__file__])
threading.Thread(target=save_every_second, daemon=True).start()
measurement.start()
atexit.register(measurement.save)
