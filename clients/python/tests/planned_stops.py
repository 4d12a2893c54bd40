"""The Python cells of tests/tests/amqp/planned_stops.rs, which describes the protocol."""

import contextlib
import itertools
import os
import sys
from collections.abc import Callable
from queue import SimpleQueue
from threading import Thread

import ferrymq

PATIENCE = 60
STOPPING = "stopping"


class Cell:
    def __init__(self, name: str) -> None:
        self.name, self.way = name, name.split(".")[1]
        self.commands: SimpleQueue[str] = SimpleQueue()
        self.connection = ferrymq.connect(application=name, heartbeat_timeout=PATIENCE)
        self.is_subscriber = self.way in ("DURABLE", "SUBSCRIBER")
        if self.is_subscriber:
            durable_name = name if self.way == "DURABLE" else ""
            subscription = self.connection.subscribe(name, durable_name=durable_name)
            self.repeat(lambda: self.consume(subscription))
        elif self.way == "CONSUMER":
            consumer = self.connection.consume(name)
            self.repeat(lambda: self.consume(consumer))
        elif self.way == "GET":
            self.repeat(lambda: self.report(self.get()))
        elif self.way == "TRANSACTED":
            self.repeat(self.get_and_commit)
        self.repeat(self.work if self.way == "BUSY" else self.send)

    def repeat(self, step: Callable[[], None]) -> None:
        def run() -> None:
            try:
                while True:
                    step()
            except Exception as error:
                self.report(repr(error))

        Thread(target=run, daemon=True).start()

    def report(self, text: str) -> None:
        os.write(sys.stdout.fileno(), f"{self.name} {text}\n".encode())

    def get(self) -> str:
        message = self.connection.get(self.name, timeout=None)
        assert message is not None
        return message.text

    def get_and_commit(self) -> None:
        with contextlib.suppress(ferrymq.BackedOutError):
            with self.connection.transaction() as transaction:
                message = transaction.get(self.name, timeout=None)
            assert message is not None
            self.report(message.text)

    def consume(self, consumer: ferrymq.Consumer) -> None:
        for delivery in consumer:
            with contextlib.suppress(ferrymq.BackedOutError):
                delivery.commit()
                self.report(delivery.message.text)
        raise AssertionError("the consumer has ended")

    def put(self, text: str) -> None:
        put = self.connection.publish if self.is_subscriber else self.connection.put
        put(self.name, ferrymq.Message(text, persistent=True))

    def send(self) -> None:
        if (text := self.commands.get()) != STOPPING:
            self.put(text)

    def work(self) -> None:
        if (text := self.commands.get()) != STOPPING:
            self.put(text)
            self.report(self.get())
            return
        for lap in itertools.takewhile(lambda _: self.commands.empty(), itertools.count()):
            self.put(f"lap {lap}")
            if (got := self.get()) != f"lap {lap}":
                self.report(f"{got} in place of lap {lap}")


if __name__ == "__main__":
    cells = [Cell(name) for name in sys.argv[1:]]
    for line in sys.stdin:
        for cell in cells:
            cell.commands.put(line.strip())
