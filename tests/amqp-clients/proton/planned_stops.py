"""The Proton cells of tests/tests/amqp/planned_stops.rs, which describes the protocol."""

import os
import sys
from threading import Thread

from proton import Event, Message, SSLDomain
from proton.handlers import MessagingHandler, TransactionHandler
from proton.reactor import (
    ApplicationEvent,
    AtMostOnce,
    Backoff,
    Container,
    DurableSubscription,
    EventInjector,
)


class Cell(MessagingHandler, TransactionHandler):
    def __init__(self, container: Container, name: str) -> None:
        self.name, self.way = name, name.split(".")[1]
        super().__init__(auto_accept=self.way != "TRANSACTED")
        domain = SSLDomain(SSLDomain.MODE_CLIENT)
        domain.set_trusted_ca_db(os.environ["FERRYMQ_CA"])
        domain.set_credentials(os.environ["FERRYMQ_CERT"], os.environ["FERRYMQ_KEY"], None)
        # Proton compares DNS names only, and the test nodes have IP addresses.
        domain.set_peer_authentication(SSLDomain.VERIFY_PEER)
        self.container = container
        self.connection = container.connect(
            urls=os.environ["AMQP_URL"].split(),
            virtual_host=os.environ["FERRYMQ_QMGR"],
            sni="localhost",
            ssl_domain=domain,
            reconnect=Backoff(max_delay=0.5),
            handler=self,
        )
        address = f"topic://{name}" if self.way in ("DURABLE", "SUBSCRIBER") else name
        options = {"DURABLE": DurableSubscription(), "PRESETTLED": AtMostOnce()}.get(self.way)
        container.create_receiver(self.connection, address, name=name, options=options)
        self.sender = container.create_sender(self.connection, address)

    def report(self, text: object) -> None:
        print(self.name, text, flush=True)

    def on_message(self, event: Event) -> None:
        if self.way == "TRANSACTED":
            self.delivery, self.text = event.delivery, event.message.body
            self.container.declare_transaction(self.connection, handler=self)
        else:
            self.report(event.message.body)

    def on_transaction_declared(self, event: Event) -> None:
        event.transaction.accept(self.delivery)
        event.transaction.commit()

    def on_transaction_committed(self, event: Event) -> None:
        self.report(self.text)

    def on_rejected(self, event: Event) -> None:
        self.report(event.delivery.remote.condition)

    def on_link_error(self, event: Event) -> None:
        self.report(event.link.remote_condition)

    def on_connection_error(self, event: Event) -> None:
        self.report(event.connection.remote_condition)


class Cells(MessagingHandler):
    def on_start(self, event: Event) -> None:
        self.cells = [Cell(event.container, name) for name in sys.argv[1:]]
        self.injector = EventInjector()
        event.container.selectable(self.injector)
        Thread(target=self.read_commands, daemon=True).start()

    def read_commands(self) -> None:
        for line in sys.stdin:
            if line.strip() != "stopping":
                self.injector.trigger(ApplicationEvent("command", subject=line.strip()))
        os._exit(0)

    def on_command(self, event: ApplicationEvent) -> None:
        for cell in self.cells:
            cell.sender.send(Message(event.subject, durable=True))


if __name__ == "__main__":
    Container(Cells()).run()
