"""A replicated cluster, and a client of each kind for one of its queue managers."""

import json
import re
import signal
from contextlib import ExitStack, closing

from nodes import PASSWORD, PATIENCE, Cluster, Http, wait_until

from .jms import Jms


class Site(ExitStack):
    def __init__(self, cluster: Cluster) -> None:
        super().__init__()
        self.cluster = cluster
        self._clients = self.enter_context(ExitStack())

    def start(self) -> None:
        """Only QM1 gets replicas, which saves CPU time."""
        for node in self.cluster.nodes:
            # A JVM's first handshake is slow on a busy machine.
            node.configure("limits", f'handshake_timeout = "{PATIENCE}s"')
            if node.name != "QM1":
                node.config.write_text(re.sub(r"\nnodes = .*", "", node.config.read_text()))
        self.cluster.start()
        self.cluster.user("administrator")
        self.jms = self.enter_context(closing(Jms(self.cluster)))

    def connect(self, qmgr: str) -> None:
        """Moves all clients to the active replica of `qmgr`."""
        self._clients.close()
        cluster, keep = self.cluster, self._clients.enter_context
        self.qmgr, self._node = qmgr, wait_until(lambda: self._active_node(qmgr))
        self._url = cluster.url(self._node.name)
        self.native = keep(cluster.connect(qmgr, url=self._url, retry_timeout=PATIENCE))
        [address] = re.findall(r'^amqp = "(.*?)"', self._node.config.read_text(), re.MULTILINE)
        timeouts = [f"jms.{call}Timeout={PATIENCE}000" for call in ("connect", "request", "send")]
        self.jms.connect("&".join([f"amqps://{address}?amqp.vhost={qmgr}", *timeouts]))
        self.web = keep(Http(cluster.origins[self._node.name], cluster.ca))
        self.web.post("/console/sign-in", {"user": "administrator", "password": PASSWORD})
        self.web.headers["ibm-mq-rest-csrf-token"] = ""
        login = {"username": "administrator", "password": PASSWORD}
        self.web.post("/ibmmq/rest/v2/login", json=login).raise_for_status()

    def _running(self) -> list:
        return [node for node in self.cluster.nodes if node.process]

    def _active_node(self, qmgr: str):
        if qmgr != "QM1":
            return self.cluster.node(qmgr)
        url = self.cluster.url(self._running()[0].name)
        status = self.cluster.attempt("--url", url, "replica", "status", qmgr, "-ojson").stdout
        active = status and json.loads(status)["qmgrs"][0]["active"]
        return next((node for node in self._running() if node.config.parent.name == active), None)

    def fail_over(self) -> None:
        """Kills the active replica's node, which stays down until the restart."""
        self._clients.close()
        self.jms.call("disconnect")
        self._node.stop()
        self.connect(self.qmgr)

    def restart(self) -> None:
        """Stops all nodes in good order, and starts them again."""
        self._clients.close()
        self.jms.call("disconnect")
        nodes = self._running()
        for node in nodes:
            node.process.send_signal(signal.SIGTERM)
        for node in nodes:
            assert node.process.wait(PATIENCE) == 0, node.log.read_text()
            node.stop()
        self.cluster.start()
        self.connect(self.qmgr)

    @property
    def cli_options(self) -> list[str]:
        return ["--url", self._url, "-m", self.qmgr]

    def cli(self, *arguments: str) -> str:
        return self.cluster.run(*self.cli_options, *arguments)

    def mqsc(self, *commands: str) -> str:
        return self.cli("mqsc", *(f"--execute={command}" for command in commands))

    def stop_way_back(self) -> None:
        """Keeps the retries of QM2 on its transmission queue."""
        self._at_qm2("STOP CHANNEL(QM2.TO.QM1)")
        wait_until(lambda: "STATUS(STOPPED)" in self._at_qm2("DISPLAY CHSTATUS(QM2.TO.QM1)"))

    def start_way_back(self) -> None:
        self._at_qm2("START CHANNEL(QM2.TO.QM1)")

    def _at_qm2(self, command: str) -> str:
        options = ["--url", self.cluster.url("QM2"), "-m", "QM2"]
        return self.cluster.run(*options, "mqsc", f"--execute={command}")

    def get(self, path: str, **parameters: object):
        """The queue manager is this site's, unless the parameters name another."""
        response = self.web.get(path, params={"qmgr": self.qmgr, **parameters})
        assert response.status_code == 200, (path, parameters, response.text)
        return response

    def filled_queues(self) -> list[str]:
        return re.findall(r"QUEUE\((.*?)\)", self.mqsc("DISPLAY QLOCAL(*) WHERE(CURDEPTH GT 0)"))
