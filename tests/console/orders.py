"""What the gRPC examples do, with the Python client; see test_one_address.py."""

import contextlib
import sys

import ferrymq

PATIENCE = 90


def main(mode: str, address: str, queue: str) -> None:
    with ferrymq.connect(
        "PAY",
        url=f"https://{address}",
        channel="APP.SVRCONN",
        connect_timeout=PATIENCE,
        in_doubt_timeout=PATIENCE,
    ) as connection:
        if mode == "send":
            for order in map(str.strip, sys.stdin):
                connection.put(queue, ferrymq.Message(order, reply_to_queue="SHIPMENTS"))
                print("sent", order, flush=True)
            return
        for delivery in connection.consume(queue):
            order = delivery.message.text
            with contextlib.suppress(ferrymq.BackedOutError):
                with delivery:
                    delivery.reply(delivery.message, f"shipped {order}")
                print("shipped", order, flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
