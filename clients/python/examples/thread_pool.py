"""Handles four messages at a time, and leaves the others to other workers."""

import logging
import sys
from concurrent.futures import ThreadPoolExecutor

import ferrymq


def handle(delivery: ferrymq.Delivery) -> None:
    try:
        with delivery:
            sys.stdout.write(f"{delivery.message.text}\n")
    except Exception:
        logging.exception("the order failed")


with ferrymq.connect() as connection, ThreadPoolExecutor(4) as pool:
    for delivery in connection.consume("ORDERS", max_open=4, idle_timeout=1):
        pool.submit(handle, delivery)
