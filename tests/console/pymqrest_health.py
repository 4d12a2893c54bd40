"""The calls of a health check and of a provisioning script, with pymqrest's default settings.

Usage: pymqrest_health.py URL USER PASSWORD CERTIFICATE_DIRECTORY
"""

import sys

from pymqrest import CertificateAuth, LTPAAuth, MQRESTSession


def check(session: MQRESTSession, channel: str) -> None:
    assert session.display_qmgr()["queue_manager_name"] == "QM1"
    assert session.display_qmstatus()["ha_status"] == "RUNNING"
    session.display_cmdserv()
    assert "CMDSERV(RUNNING)" in session.last_response_text

    for size, action in [(5, "CREATED"), (6, "UPDATED"), (6, "UNCHANGED")]:
        result = session.ensure_channel(channel, {"channel_type": "RCVR", "batch_size": size})
        assert result.action.name == action, result


if __name__ == "__main__":
    url, user, password, directory = sys.argv[1:]
    certificate = CertificateAuth(f"{directory}/admin.crt", f"{directory}/admin.key")
    for name, credentials in [("LTPA", LTPAAuth(user, password)), ("CERT", certificate)]:
        check(MQRESTSession(url, "QM1", credentials=credentials), f"PY.{name}")
