"""docs/applications.md shows the example files, and they work on a cluster from `ferrymq init`."""

import re
import subprocess
import sys

import pytest
from harness import PATIENCE, ROOT, wait_until


@pytest.fixture
def run(cluster, qm1):
    def run_example(name):
        is_python = name.endswith(".py")
        program, folder = (sys.executable, "python/examples") if is_python else ("bash", "grpcurl")
        command = [program, ROOT / "clients" / folder / name]
        environment = cluster.environment("app") | {"ADDRESS": qm1.address}
        return subprocess.check_output(command, env=environment, text=True)

    return run_example


def test_the_page_shows_the_example_files():
    page = (ROOT / "docs/applications.md").read_text()
    listings = re.findall(r"\]\(\.\./(\S+)\):\n\n```\w+\n(.*?)```\n", page, re.DOTALL)
    assert len(listings) == 10
    for path, code in listings:
        assert code == (ROOT / path).read_text(), path


def test_python_examples(run, cluster, qm1):
    assert run("put.py").endswith(" at QM1\n")
    assert run("request_reply.py") == "ANY NEWS?\n"
    assert wait_until(lambda: run("consume.py")) == "forwarded order 1001\n"
    assert qm1.texts("ORDERS") == []
    with cluster.connect("QM2") as connection:
        assert connection.get("ORDERS", timeout=PATIENCE).text == "checked order 1001"


def test_grpcurl_examples(run, qm1):
    qm1.mqsc("DEFINE QLOCAL(REPLIES)")
    assert '"resolvedQueue":"ORDERS"' in run("put.sh")
    assert run("request_reply.sh") == "ANY NEWS?\n"
    assert run("consume.sh") == "order 1001\n"
    assert qm1.status("ORDERS", "CURDEPTH") == "0"
