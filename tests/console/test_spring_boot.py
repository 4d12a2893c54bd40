"""The Spring Boot example, run with the commands of its README."""

import re
import shlex
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import closing, contextmanager
from os import environ, pathsep
from pathlib import Path
from typing import Any

from playwright.sync_api import Browser

from conftest import unavailable
from nodes import Dev, environment, wait_until
from ui import follow, new_context, press, reaches, row

EXAMPLE = Path(__file__).parents[2] / "clients/spring-boot"


@contextmanager
def running(command: list[str], **options: Any) -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen(command, **options) as process:
        try:
            yield process
        finally:
            process.kill()


def test_poison_orders_are_retried_and_corrected(browser: Browser, tmp_path: Path) -> None:
    if not shutil.which("mvn"):
        unavailable("Spring Boot example", "mvn is not on PATH")
    folder = tmp_path / "example"
    shutil.copytree(EXAMPLE, folder, ignore=shutil.ignore_patterns("target"))
    readme = (folder / "README.md").read_text()
    build, start, order, fix, collect, correct = re.findall(r"```sh\n(.*?)```", readme, re.DOTALL)
    (tmp_path / "ferrymq").symlink_to(environ["FERRYMQ_BIN"])
    env = environment(tmp_path) | {"PATH": f"{tmp_path}{pathsep}{environ['PATH']}"}
    # A short-lived JVM spends less CPU time with these.
    env["JAVA_TOOL_OPTIONS"] = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
    log = tmp_path / "application.log"

    def shell(script: str) -> str:
        done = subprocess.run(
            ["sh", "-ec", script], cwd=folder, env=env, capture_output=True, text=True, timeout=900
        )
        assert done.returncode == 0, done.stdout + done.stderr + log.read_text()[-5000:]
        return done.stdout

    with closing(Dev(tmp_path)) as node, log.open("w") as output:
        shell(build)
        env["BROKER_URL"] = node.ready["amqp_url"]
        with running(shlex.split(start), cwd=folder, env=env, stdout=output, stderr=output):
            wait_until(lambda: "Started OrdersApplication" in log.read_text(), True)
            assert shell(order).endswith("shipped kettle")
            assert shell("ferrymq browse SHOP.BACKOUT --lines") == "teapot\n"
            shell(fix)
            with new_context(browser) as context:
                page = context.new_page()
                page.goto(node.ready["console_url"])
                follow(page, "Dead letters")
                press(row(page, "SHOP.ORDERS"), "Retry")
                press(page, "Retry 1 message from SHOP.BACKOUT")
                reaches(page, "done")
            assert shell(collect) == "shipped teapot"
            # The listener must pass over this dead letter of another queue.
            shell("ferrymq put SHOP.SHIPMENTS parcel --property substitute=kettle")
            shell("ferrymq get SHOP.SHIPMENTS --rollback --wait 1m\n" * 3)
            assert shell(correct).endswith("shipped toaster")
            assert shell("ferrymq browse SHOP.BACKOUT --lines") == "parcel\n"
    attempts = re.findall(r"Order for (\w+), attempt (\d+)", log.read_text())
    retried = [*(("teapot", n) for n in "123"), ("kettle", "1"), ("teapot", "1")]
    corrected = [*(("grill", n) for n in "123"), ("toaster", "1")]
    assert attempts == retried + corrected
