import contextlib
import itertools
import json
import os
import pwd
import socket
import tempfile
from pathlib import Path

import pytest
from harness import Cluster, DevNode, Proxy
from launcher import STEADY

_queue_numbers = itertools.count()


@pytest.fixture(autouse=True)
def clean_environment(monkeypatch, tmp_path):
    for name in list(os.environ):
        if name.startswith(("FERRYMQ_", "MQ")):
            monkeypatch.delenv(name)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))


@pytest.fixture(scope="module")
def shared_cluster(request):
    """One node, unless the test file sets `NODES`. It may also set `ELECTION_TIMEOUT`."""
    timeout = getattr(request.module, "ELECTION_TIMEOUT", STEADY)
    with Cluster(getattr(request.module, "NODES", 1), election_timeout=timeout) as cluster:
        yield cluster


@pytest.fixture
def cluster(shared_cluster):
    shared_cluster.start()
    return shared_cluster


@pytest.fixture
def own_node():
    """A node that has not started yet, for tests that change its configuration."""
    with Cluster(1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def os_user():
    return pwd.getpwuid(os.getuid()).pw_name


@pytest.fixture
def bindings_node(own_node, os_user):
    own_node.configure("listen", f'bindings = "{own_node.bindings}"')
    own_node.restart()
    own_node.mqsc(
        f"SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('{os_user}') AUTHADD(CONNECT)",
        f"SET AUTHREC PROFILE(ORDERS) OBJTYPE(QUEUE) PRINCIPAL('{os_user}') AUTHADD(PUT,GET)",
    )
    return own_node


@pytest.fixture
def qm1(cluster):
    return cluster.nodes[0]


@pytest.fixture
def qm2(cluster):
    return cluster.nodes[1]


@pytest.fixture
def define(cluster):
    """Defines a new persistent queue on QM1 and any QM2, and returns its name."""

    def define_queue(attributes=""):
        name = f"TEST.Q{next(_queue_numbers)}"
        for node in cluster.nodes[:2]:
            node.mqsc(f"DEFINE QLOCAL({name}) REPLACE DEFPSIST(YES) {attributes}")
        return name

    return define_queue


@pytest.fixture
def queue(define):
    return define()


@pytest.fixture
def connection(cluster):
    with cluster.connect() as connection:
        yield connection


@pytest.fixture
def proxy(qm1):
    with contextlib.closing(Proxy(qm1.port)) as proxy:
        yield proxy


@pytest.fixture
def table(tmp_path):
    def write(*entries):
        path = tmp_path / "my ccdt.json"
        path.write_text(json.dumps({"channel": entries}))
        return path

    return write


@pytest.fixture
def silent_port():
    """Accepts connections and never answers."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield listener.getsockname()[1]


@pytest.fixture
def closed_port():
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield reserved.getsockname()[1]


@pytest.fixture(scope="session")
def dev():
    with tempfile.TemporaryDirectory() as path, contextlib.closing(DevNode(Path(path))) as node:
        yield node


@pytest.fixture
def local(dev):
    with dev.connect() as connection:
        yield connection


@pytest.fixture
def orders(dev):
    return dev.define()
