"""The names under which AUTOQ creates queues. The authority records need their own node."""

import pytest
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
    connection = connect()
    for address in [f"{spaced}.secret", "hr.notification_email_requests_.1D5100EAFFC7695A"]:
        with pytest.raises(LinkDetached, match="2085"):
            connection.create_sender(address)
    for address in [f"{spaced}.public", "order-events"]:
        connection.create_sender(address)
    connection.close()
    assert "QUEUE(order-events)" in mqsc("DISPLAY QLOCAL('order*')")
