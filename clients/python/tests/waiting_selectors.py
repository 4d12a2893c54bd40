"""Keeps consumers with equality selectors waiting, for `cargo xtask bench --only growth`.

Arguments: URL QUEUE=COUNT... It prints a line when all wait, and runs until it is killed.
"""

import signal
import sys
from contextlib import ExitStack

import ferrymq

CONSUMERS_PER_CONNECTION = 50


def main(url: str, *queues: str) -> None:
    with ExitStack() as stack:
        for queue, count in (word.split("=") for word in queues):
            for number in range(int(count)):
                if number % CONSUMERS_PER_CONNECTION == 0:
                    connection = stack.enter_context(ferrymq.connect(url=url))
                selector = f"tenant = 't{number}'"
                consumer = connection.consume(queue, selector=selector, prefetch=8)
                stack.enter_context(consumer)
                # After a delivery it certainly has credit at the queue manager.
                connection.put(queue, ferrymq.Message(b"", properties={"tenant": f"t{number}"}))
                next(consumer).commit()
        print("waiting", flush=True)
        signal.pause()


if __name__ == "__main__":
    main(*sys.argv[1:])
