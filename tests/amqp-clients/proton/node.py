"""The node under test, as the environment describes it; see tests/src/amqp.rs."""

import os
import subprocess

from proton import SSLDomain
from proton.utils import BlockingConnection

PATIENCE = 60
URL = os.environ["AMQP_URL"]


def connect(url: str = URL, **options: object) -> BlockingConnection:
    if ca := os.environ.get("AMQP_CA"):
        domain = options["ssl_domain"] = SSLDomain(SSLDomain.MODE_CLIENT)
        domain.set_trusted_ca_db(ca)
        # Proton compares DNS names only, and the test nodes have IP addresses.
        domain.set_peer_authentication(SSLDomain.VERIFY_PEER)
        if certificate := os.environ.get("AMQP_CERT"):
            domain.set_credentials(certificate, os.environ["AMQP_KEY"], None)
    if user := os.environ.get("AMQP_USER"):
        options |= {"user": user, "password": os.environ["AMQP_PASSWORD"]}
    return BlockingConnection(url, timeout=PATIENCE, **options)


def ferrymq(*arguments: str) -> str:
    """Runs the command line as an administrator, and returns its output. It must succeed."""
    done = subprocess.run([os.environ["FERRYMQ_BIN"], *arguments], capture_output=True, text=True)
    assert done.returncode == 0, (arguments, done.stdout, done.stderr)
    return done.stdout


def mqsc(*commands: str) -> str:
    return ferrymq("mqsc", *(f"--execute={command}" for command in commands))
