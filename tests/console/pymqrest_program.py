"""An administration script for IBM MQ, with pymqrest's default settings.

Usage: pymqrest_program.py URL USER PASSWORD
"""

import sys

from pymqrest import BasicAuth, LTPAAuth, MQRESTCommandError, MQRESTSession


def administer(session: MQRESTSession, name: str) -> None:
    assert session.display_qmgr()["queue_manager_name"] == "QM2"

    session.define_qlocal(
        name,
        request_parameters={
            "max_queue_depth": 50,
            "description": "Bob's",
            "default_persistence": "yes",
        },
    )
    session.alter_qlocal(name, request_parameters={"max_queue_depth": 75})
    [queue] = session.display_queue(name)
    assert (queue["max_queue_depth"], queue["description"]) == (75, "Bob's"), queue
    assert len(session.display_queue("PY.*", where="max_queue_depth EQ 75")) == 1
    assert session.display_qstatus(name)[0]["current_queue_depth"] == 0
    assert session.ensure_qlocal(name, {"max_queue_depth": 75}).action.name == "UNCHANGED"

    sender = {
        "channel_type": "SDR",
        "connection_name": "localhost(1)",
        "transmission_queue_name": "QM3",
    }
    session.define_channel(name, request_parameters=sender)
    session.alter_channel(name, request_parameters={"channel_type": "SDR", "batch_size": 7})
    [channel] = session.display_channel(name)
    assert (channel["batch_size"], channel["connection_name"]) == (7, "localhost(1)"), channel
    session.stop_channel(name)
    assert len(session.display_chstatus(name)) == 1

    # Strict mapping rejects any attribute that IBM MQ does not have, on any type of object.
    assert len(session.display_queue("*")) > 1
    assert len(session.display_channel("*")) > 1

    session.delete_channel(name)
    session.delete_qlocal(name)
    for display in [session.display_queue, session.display_channel]:
        try:
            sys.exit(f"still defined: {display(name)}")
        except MQRESTCommandError as error:
            if error.payload["commandResponse"][0]["reasonCode"] != 2085:
                raise


if __name__ == "__main__":
    url, user, password = sys.argv[1:]
    for login in [BasicAuth, LTPAAuth]:
        administer(
            MQRESTSession(url, "QM2", credentials=login(user, password)), f"PY.{login.__name__}"
        )
