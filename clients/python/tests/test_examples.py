"""The example files are those of the manual, and they work on a cluster from `ferrymq init`."""

import contextlib
import http.client
import re
import signal
import socket
import subprocess
import sys

import pytest
from harness import PATIENCE, ROOT, contents, fails, wait_until

from ferrymq import Message

NODES = 2


@pytest.fixture
def run(cluster, qm1):
    def run_example(name):
        is_python = name.endswith(".py")
        program, folder = (sys.executable, "python/examples") if is_python else ("bash", "grpcurl")
        command = [program, ROOT / "clients" / folder / name]
        environment = cluster.environment("app") | {"ADDRESS": qm1.address}
        return subprocess.check_output(command, env=environment, text=True)

    return run_example


@pytest.mark.parametrize(("name", "count"), [("rust", 2), ("grpc", 3)])
def test_the_page_shows_the_example_files(name, count):
    page = (ROOT / f"docs/develop/{name}.md").read_text()
    listings = re.findall(r"\]\(\.\./\.\./(\S+)\):\n\n```\w+\n(.*?)```\n", page, re.DOTALL)
    assert len(listings) == count
    for path, code in listings:
        # The page omits what only the workspace needs: a lint exception, and a `main` for tests.
        source = re.sub(r"(?m)^#!\[allow\(clippy::.*\n", "", (ROOT / path).read_text())
        assert code == source.replace("pub(crate) async fn main", "async fn main"), path


def test_python_examples(run, cluster, qm1):
    assert run("trace_context.py").startswith("continuing 00-7d1c9e52")
    assert run("put.py").endswith(" at QM1\n")
    assert run("request_reply.py") == "ANY NEWS?\n"
    assert wait_until(lambda: run("consume.py")) == "forwarded order 1001\n"
    assert qm1.texts("ORDERS") == []
    with cluster.connect("QM2") as connection:
        assert connection.get("ORDERS", timeout=PATIENCE).text == "checked order 1001"


@pytest.mark.tools
def test_grpcurl_examples(run, qm1):
    qm1.mqsc("DEFINE QLOCAL(REPLIES)")
    assert '"resolvedQueue":"ORDERS"' in run("put.sh")
    assert run("request_reply.sh") == "ANY NEWS?\n"
    assert run("consume.sh") == "order 1001\n"
    assert qm1.status("ORDERS", "CURDEPTH") == "0"


EXAMPLES = ROOT / "clients/python/examples"


@pytest.fixture
def start(dev):
    """Starts Python in the examples' folder, with an empty ORDERS."""
    dev.mqsc("DEFINE QLOCAL(ORDERS) REPLACE DEFPSIST(YES)")
    dev.mqsc("CLEAR QLOCAL(ORDERS)")
    with contextlib.ExitStack() as programs:

        def start_python(*arguments, **options):
            options |= {"cwd": EXAMPLES, "env": dev.environment, "stdout": subprocess.PIPE}
            program = subprocess.Popen([sys.executable, *arguments], text=True, **options)
            programs.enter_context(program)
            programs.callback(program.terminate)
            return program

        yield start_python


def test_the_readme_shows_the_example_files():
    page = (EXAMPLES.parent / "README.md").read_text()
    listings = re.findall(r"\]\(examples/(\S+)\):\n\n```python\n(.*?)```\n", page, re.DOTALL)
    assert len(listings) == 2
    for name, code in listings:
        assert code in (EXAMPLES / name).read_text(), name


def test_the_server_survives_a_requester_that_has_gone(start, local):
    with local.requester() as requester, fails(2033):
        query = Message("anyone?", properties={"kind": "query"}, expiry=3600)
        requester.request("ORDERS", query, timeout=0)
    wait_until(lambda: contents(local, "ORDERS"))
    assert start("request_reply.py").stdout.read().splitlines()[-1:] == ["ANY NEWS?"]
    assert contents(local, "ORDERS") == []


def test_the_worker_stops_on_sigterm(start, local):
    texts = [str(number) for number in range(50)]
    for text in texts:
        local.put("ORDERS", text)
    worker = start("worker.py")
    printed = worker.stdout.readline().split()
    worker.terminate()
    printed += worker.stdout.read().split()
    assert worker.wait() == 0
    assert [(text, 0) for text in printed] + contents(local, "ORDERS") == [(t, 0) for t in texts]


def test_the_thread_pool_handles_each_message_once(start, local):
    for number in range(20):
        local.put("ORDERS", str(number))
    assert sorted(map(int, start("thread_pool.py").stdout.read().split())) == list(range(20))
    assert contents(local, "ORDERS") == []


@pytest.mark.parametrize(
    "command",
    ["uvicorn --fd {} fastapi_app:app", "gunicorn --preload -w 2 -b fd://{} gunicorn_app:app"],
)
def test_a_web_server_puts_orders_and_stops_on_sigterm(start, local, command):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        descriptor = listener.fileno()
        server = start("-m", *command.format(descriptor).split(), pass_fds=[descriptor])
        client = http.client.HTTPConnection(*listener.getsockname(), timeout=PATIENCE)
    with contextlib.closing(client):
        client.request("POST", "/orders", b"order 7")
        response = client.getresponse()
        assert response.status == 200
        assert local.get("ORDERS").message_id.hex().encode() in response.read()
    server.terminate()
    assert server.wait(PATIENCE) in (0, -signal.SIGTERM)
