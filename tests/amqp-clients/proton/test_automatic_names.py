"""The names under which AUTOQ creates queues. The authority records need their own node."""

import pytest
from proton import Message
from proton.utils import LinkDetached

from node import connect, mqsc


def test_an_adapted_name_does_not_hide_the_end_of_an_address_from_profiles() -> None:
    mqsc(
        "DEFINE QMODEL(AUTO) DEFTYPE(PERMDYN) SHARE DEFSOPT(SHARED)",
        "DEFINE CHANNEL(APP.AMQP) CHLTYPE(AMQP) MCAUSER('app') AUTOQ(AUTO)",
        "SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('app') AUTHADD(CONNECT)",
        "SET AUTHREC PROFILE('**') OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(PUT,INQ,DSP)",
        "SET AUTHREC PROFILE('**.secret') OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(NONE)",
    )
    spaced = "notification email requests of the payroll"
    adapted = "hr.notification_email_requests_.1D5100EAFFC7695A"
    connection = connect()
    for address in [f"{spaced}.secret", adapted]:
        with pytest.raises(LinkDetached, match=r"2035.*exact authority profile"):
            connection.create_sender(address)
    mqsc(
        "DELETE AUTHREC PROFILE('**.secret') OBJTYPE(QUEUE) PRINCIPAL('app')",
        "SET AUTHREC PROFILE('**.BACKOUT') OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(NONE)",
    )
    for address in [f"{spaced}.BACKOUT", adapted]:
        with pytest.raises(LinkDetached, match="2085"):
            connection.create_sender(address, name=f"again {address}")
    for address in [f"{spaced}.public", "order-events"]:
        connection.create_sender(address)
    connection.close()
    assert "QUEUE(order-events)" in mqsc("DISPLAY QLOCAL('order*')")


@pytest.mark.parametrize("source", ["pay.early", "pay.a b", "pay.größe$1"])
def test_a_dead_letter_listener_starts_before_its_source_exists(source: str) -> None:
    mqsc(
        "DEFINE QMODEL(AUTO) DEFTYPE(PERMDYN) SHARE DEFSOPT(SHARED) REPLACE",
        "DEFINE CHANNEL(APP.AMQP) CHLTYPE(AMQP) MCAUSER('app') AUTOQ(AUTO) REPLACE",
        "SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('app') AUTHADD(CONNECT)",
        "SET AUTHREC PROFILE('**') OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(PUT,GET,INQ,DSP)",
        "DEFINE REDELIVERY('pay.*') MAXFAIL(1) DLQMODE(INDIVIDUAL) REPLACE",
    )
    connection = connect()
    listener = connection.create_receiver(f"DLQ.{source}")
    connection.create_sender(source).send(Message(body="bad"))
    worker = connection.create_receiver(source, name="worker")
    worker.receive()
    worker.reject()
    assert listener.receive().body == "bad"
    connection.close()
