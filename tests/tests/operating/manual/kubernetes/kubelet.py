"""Stands in for the scheduler, the volume provisioner and the kubelet of the namespace `ferrymq`.

Usage: kubelet.py API_HOST NET. Containers run as local processes. Pod mq-N has the address
NET.1N, its mounts below pods/mq-N, and its log in mq-N.log.
"""

import base64
import json
import os
import re
import shutil
import ssl
import subprocess
import sys
import time
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from pathlib import Path
from typing import Any

Object = dict[str, Any]

API_HOST, NET = sys.argv[1:]
TLS = ssl.create_default_context(cafile="control/ca.crt")
TLS.load_cert_chain("control/admin.crt", "control/admin.key")
SERVER = HTTPSConnection(API_HOST, 6443, context=TLS)


class MissingError(Exception):
    """The pod, or an object that it needs, does not exist at present."""


def api(path: str, method: str = "GET", body: Object | None = None) -> Any:
    kind = "merge-patch+json" if method == "PATCH" else "json"
    url = f"/api/v1/namespaces/ferrymq/{path}"
    text = json.dumps(body) if body else None
    SERVER.request(method, url, text, {"Content-Type": f"application/{kind}"})
    response = SERVER.getresponse()
    answer = json.load(response)
    if response.status in (404, 409):
        raise MissingError(path)
    assert response.status < 300, answer
    return answer


def stored_files() -> Object:
    """The data of each ConfigMap and Secret, by `KIND/NAME`."""
    stored = {f"configMap/{c['metadata']['name']}": c["data"] for c in api("configmaps")["items"]}
    for secret in api("secrets?labelSelector=owner!=helm")["items"]:
        data = {key: base64.b64decode(text).decode() for key, text in secret["data"].items()}
        stored[f"secret/{secret['metadata']['name']}"] = data
    return stored


def files_of(volume: Object, stored: Object) -> dict[str, str]:
    files: dict[str, str] = {}
    for part in volume.get("projected", {}).get("sources", [volume]):
        for kind in part.keys() & {"secret", "configMap"}:
            source = part[kind]
            name = f"{kind}/{source.get('secretName') or source['name']}"
            if name not in stored and not source.get("optional"):
                raise MissingError(name)
            data = stored.get(name, {})
            files |= {item["path"]: data[item["key"]] for item in source.get("items", [])} or data
    return files


def provision(name: str) -> Path:
    path = f"persistentvolumeclaims/{name}"
    claim = api(path)["metadata"]
    if "deletionTimestamp" in claim:
        raise MissingError(path)
    api(f"{path}/status", "PATCH", {"status": {"phase": "Bound"}})
    directory = Path("volumes", claim["uid"]).absolute()
    directory.mkdir(parents=True, exist_ok=True)
    return directory


class Pod:
    """Runs its containers one after another, and restarts none."""

    def __init__(self, pod: Object) -> None:
        self._name, self._uid = pod["metadata"]["name"], pod["metadata"]["uid"]
        self._address = f"{NET}.1{self._name.split('-')[1]}"
        self._root = Path("pods", self._name).absolute()
        self._containers = pod["spec"].get("initContainers", []) + pod["spec"]["containers"]
        self._process: subprocess.Popen[bytes] | None = None
        self._status = ("Pending", False)
        self._files: dict[Path, dict[str, str]] = {}
        volumes = {volume["name"]: volume for volume in pod["spec"]["volumes"]}
        self._mounts = {
            self._root / mount["mountPath"][1:]: volumes[mount["name"]]
            for container in self._containers
            for mount in container["volumeMounts"]
        }
        shutil.rmtree(self._root, ignore_errors=True)
        for path, volume in self._mounts.items():
            path.parent.mkdir(parents=True, exist_ok=True)
            if claim := volume.get("persistentVolumeClaim"):
                path.symlink_to(provision(claim["claimName"]))
        binding = {"metadata": {"name": self._name, "uid": self._uid}, "target": {"name": "local"}}
        api(f"pods/{self._name}/binding", "POST", binding)

    def advance(self, stored: Object) -> None:
        self._project(stored)
        if self._process is None:
            self._process = self._start(self._containers[0])
        elif self._process.poll() is None:
            self._report("Running", self._status[1] or self._is_ready())
        elif self._process.returncode == 0 and len(self._containers) > 1:
            del self._containers[0]
            self._process = self._start(self._containers[0])
        else:
            assert self._process.returncode == 0, f"{self._name} failed"
            self._report("Succeeded", False)

    def delete(self) -> None:
        self._report(self._status[0], False)
        if self._process:
            self._process.terminate()
            self._process.wait()
        options = {"gracePeriodSeconds": 0, "preconditions": {"uid": self._uid}}
        api(f"pods/{self._name}", "DELETE", options)

    def _localise(self, text: str) -> str:
        text = text.replace("$(POD_NAME)", self._name).replace("0.0.0.0", self._address)
        text = re.sub(r"mq-(\d)\.mq\.ferrymq\.svc", rf"{NET}.1\1", text)
        return re.sub(r"/etc/ferrymq/|/var/lib/ferrymq/|^/backup/", rf"{self._root}\g<0>", text)

    def _project(self, stored: Object) -> None:
        """Replaces all files of a changed volume at once, as a kubelet does."""
        for path, volume in self._mounts.items():
            files = files_of(volume, stored)
            if "persistentVolumeClaim" in volume or self._files.get(path) == files:
                continue
            version = path / f"..{time.monotonic_ns()}"
            version.mkdir(parents=True)
            for name, text in files.items():
                (version / name).write_text(self._localise(text))
                if not (path / name).is_symlink():
                    (path / name).symlink_to(f"..data/{name}")
            (path / "..new").symlink_to(version.name)
            (path / "..new").rename(path / "..data")
            self._files[path] = files

    def _start(self, container: Object) -> subprocess.Popen[bytes]:
        words = container.get("command", ["ferrymq"]) + container["args"]
        env = os.environ | {v["name"]: v["value"] for v in container["env"] if "value" in v}
        with Path(f"{self._name}.log").open("w") as log:
            return subprocess.Popen([*map(self._localise, words)], env=env, stdout=log, stderr=log)

    def _is_ready(self) -> bool:
        container = self._containers[0]
        if probe := container.get("readinessProbe", {}).get("httpGet"):
            ports = {port["name"]: port["containerPort"] for port in container["ports"]}
            connection = HTTPConnection(self._address, ports[probe["port"]], timeout=1)
            with suppress(OSError, HTTPException), closing(connection):
                connection.request("GET", probe["path"])
                return connection.getresponse().status == 200
        return False

    def _report(self, phase: str, is_ready: bool) -> None:
        if self._status != (phase, is_ready):
            # An early time skips minReadySeconds.
            since = "2000-01-01T00:00:00Z"
            ready = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": since}
            status = {"phase": phase, "conditions": [ready]}
            api(f"pods/{self._name}/status", "PATCH", {"status": status})
            self._status = (phase, is_ready)


def main() -> None:
    os.umask(0o077)
    pods: dict[str, Pod] = {}
    while True:
        listed, stored = api("pods")["items"], stored_files()
        for pod in listed:
            uid = pod["metadata"]["uid"]
            with suppress(MissingError):
                if uid not in pods:
                    pods[uid] = Pod(pod)
                if "deletionTimestamp" in pod["metadata"]:
                    pods[uid].delete()
                else:
                    pods[uid].advance(stored)
        time.sleep(0.2)


if __name__ == "__main__":
    main()
