"""Finishes its current message on SIGTERM or Ctrl-C, and exits."""

import contextlib
import signal

import ferrymq

with ferrymq.connect() as connection, connection.consume("ORDERS") as orders:
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: orders.close())
    for delivery in orders:
        with contextlib.suppress(ferrymq.BackedOutError), delivery:
            print(delivery.message.text, flush=True)
