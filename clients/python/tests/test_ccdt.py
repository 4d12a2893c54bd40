"""Finding queue managers through files, URLs and the environment."""

import functools
import http.server
import json
import os
import pickle
import socket
import ssl

import pytest
from harness import PATIENCE, background, entry, fails, wait_until
from test_binary_ccdt import build

import ferrymq
from ferrymq.ccdt import download, source

NODES = 3


def reached(cluster, ccdt, name="*ANY"):
    with cluster.connect(name, ccdt=ccdt) as connection:
        return connection.queue_manager


def test_the_table_from_init_reaches_each_name_and_the_whole_group(cluster):
    ccdt, names, seen = cluster.directory / "ccdt.json", ["QM1", "QM2", "QM3"], set()
    assert [reached(cluster, ccdt, name) for name in names] == names
    wait_until(lambda: seen.add(reached(cluster, ccdt)) or seen == set(names))


def test_a_node_serves_a_working_table(cluster, connection, tmp_path):
    (tmp_path / "served.json").write_text(connection.channel_table())
    assert reached(cluster, tmp_path / "served.json", "QM3") == "QM3"


def test_dead_addresses_and_other_queue_managers_are_skipped(cluster, qm1, qm2, table, closed_port):
    ccdt = table(entry(closed_port, qm1.port, qm2.port, name="QM2"))
    assert reached(cluster, ccdt, "QM2") == "QM2"
    assert reached(cluster, ccdt, "*QM2") == "QM1"


def test_the_error_names_each_address_and_cause(cluster, qm1, table, closed_port):
    with fails(2058, f"{closed_port}: Connection refused") as caught:
        reached(cluster, table(entry(closed_port, qm1.port, name="QM2")), "QM2")
    attempts = [(address, error.reason) for address, error in caught.value.attempts]
    assert attempts == [(f"127.0.0.1:{closed_port}", 2538), (qm1.address, 2058)]
    assert str(pickle.loads(pickle.dumps(caught.value))) == str(caught.value)


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_a_server_that_never_answers_is_given_up(cluster, silent_port, scheme):
    with fails(2538, f"{silent_port}: no answer"):
        cluster.connect(url=f"{scheme}://127.0.0.1:{silent_port}", connect_timeout=0.5)


def test_environment_precedence(cluster, qm1, qm2, table, monkeypatch):
    def reached_with(**variables):
        for name, value in variables.items():
            monkeypatch.setenv(name, str(value))
        return reached(cluster, None, "*QM3")

    ccdt = table(entry(qm1.port, name="QM3"))
    assert reached_with(MQCHLLIB=ccdt.parent, MQCHLTAB=ccdt.name) == "QM1"
    assert reached_with(MQCCDTURL=(cluster.directory / "ccdt.json").as_uri()) == "QM3"
    assert reached_with(MQSERVER=f"APP.SVRCONN/TCP/127.0.0.1({qm2.port})") == "QM2"
    assert reached(cluster, ccdt.as_uri(), "*QM3") == "QM1"
    url = f"https://{qm1.address}"
    assert reached_with(FERRYMQ_URL=url, FERRYMQ_CHANNEL="APP.SVRCONN") == "QM1"


def test_a_binary_table_connects_and_checks_the_peer(cluster, qm1, qm2, tmp_path, monkeypatch):
    def reached_at(node):
        address = f"127.0.0.1({node.port})".ljust(264)
        (tmp_path / "AMQCLCHL.TAB").write_bytes(build({"file": "tls", "writes": [[1048, address]]}))
        return reached(cluster, None, "*QM1")

    monkeypatch.setenv("MQCHLLIB", str(tmp_path))
    assert reached_at(qm1) == "QM1"
    with fails(2398):
        reached_at(qm2)


def test_a_changed_file_is_reloaded_and_a_broken_one_is_not(cluster, qm1, qm2, table, caplog):
    assert reached(cluster, table(entry(qm1.port))) == "QM1"
    ccdt = table(entry(qm2.port))
    assert reached(cluster, ccdt) == "QM2"
    ccdt.write_text('{"channel": [')
    assert reached(cluster, ccdt) == "QM2"
    assert "using the last good copy" in caplog.text


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_files_as_windows_saves_them(cluster, qm1, tmp_path, encoding):
    text = json.dumps({"channel": [entry(qm1.port)]}, indent=2).replace("\n", "\r\n")
    (tmp_path / "t").write_bytes(text.encode(encoding))
    assert reached(cluster, tmp_path / "t") == "QM1"


@pytest.mark.parametrize(
    ("create", "words"),
    [
        (lambda path: None, "No such file"),
        (os.mkdir, "not a regular file"),
        (lambda path: path.write_bytes(b" " * (17 << 20)), "larger than 16 MiB"),
        (lambda path: path.write_bytes(b"[" * 1_000_000), "nested too deeply"),
        (lambda path: path.write_bytes(b'{\n"\xe9": 1}'), "line 2.*UTF-8"),
        (lambda path: path.write_bytes('{\n\n"'.encode("utf-16")[:-1]), "line 3.*UTF-16"),
        (lambda path: path.write_bytes(b"AMQR\0\0\7\xff"), "ferrymq ccdt export"),
        (lambda path: path.write_bytes(rb'{"channel\u001b": 1}'), r"channel\\x1b: unknown key"),
    ],
)
def test_bad_files_are_named_with_the_cause(tmp_path, create, words):
    create(tmp_path / "bad.json")
    with fails(2278, f"bad.json: .*{words}"):
        ferrymq.connect(ccdt=tmp_path / "bad.json")


def test_no_matching_entry_lists_the_names(cluster):
    with fails(2058, "'QM9'.*'ANY', 'QM1'"):
        cluster.connect("QM9")


def test_maximum_message_length_is_enforced(cluster, qm1, table, queue):
    ccdt = table(entry(qm1.port) | {"general": {"maximumMessageLength": 4}})
    with cluster.connect("*ANY", ccdt=ccdt) as connection:
        connection.put(queue, "1234")
        with fails(2010):
            connection.put(queue, "12345")


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_a_url_is_refreshed_and_cached(cluster, qm1, qm2, table, tmp_path, monkeypatch, scheme):
    monkeypatch.setattr(download, "TIMEOUT_SECONDS", PATIENCE)
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=tmp_path)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        if scheme == "https":
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*map(qm1.config.with_name, ("node.crt", "node.key")))
            server.socket = context.wrap_socket(server.socket, server_side=True)
        background(server.serve_forever, 0.01)
        url = f"{scheme}://127.0.0.1:{server.server_port}/my%20ccdt.json"
        with fails(2600, "404"):
            reached(cluster, url)
        table(entry(qm1.port))
        assert reached(cluster, url) == "QM1"
        ccdt = table(entry(qm2.port))
        wait_until(lambda: reached(cluster, url) == "QM2")
        ccdt.write_text("<html>Down for maintenance</html>")
        source._source.cache_clear()  # As in a new process.
        assert reached(cluster, url) == "QM2"
        server.shutdown()
    source._source.cache_clear()
    assert reached(cluster, url) == "QM2"


def test_a_url_that_hangs_fails_without_showing_its_secrets(silent_port, monkeypatch):
    monkeypatch.setattr(download, "TIMEOUT_SECONDS", 0.2)
    with fails(2600, f"{silent_port}/ccdt.json.*timed out") as caught:
        ferrymq.connect(ccdt=f"http://me:secret@127.0.0.1:{silent_port}/ccdt.json?key=secret")
    assert "secret" not in str(caught.value)


def test_an_unknown_key_is_only_a_warning(cluster, qm1, table, caplog):
    ccdt = table(entry(qm1.port) | {"connectionManagement": {"heartInterval": 300}})
    assert reached(cluster, ccdt) == "QM1"
    assert "heartInterval: ignored: unknown key; expected heartbeatInterval" in caplog.text


def test_a_near_miss_of_a_security_key_makes_only_its_entry_unusable(cluster, qm1, qm2, table):
    miss = entry(qm1.port, certificatePeerNme="CN=QM2")
    assert reached(cluster, table(miss, entry(qm2.port))) == "QM2"
    with fails(2278, "certificatePeerNme: unknown key; expected certificatePeerName"):
        reached(cluster, table(miss))


def test_a_pipe_is_read_once_and_within_a_time_limit(cluster, qm1, tmp_path, monkeypatch):
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    monkeypatch.setattr(download, "TIMEOUT_SECONDS", 0.1)
    with fails(2278, "timed out"):
        reached(cluster, pipe)
    monkeypatch.setattr(download, "TIMEOUT_SECONDS", PATIENCE)
    background(pipe.write_text, json.dumps({"channel": [entry(qm1.port)]}))
    assert [reached(cluster, pipe), reached(cluster, pipe)] == ["QM1", "QM1"]


def test_a_url_is_fetched_through_the_proxy_unless_it_is_excepted(cluster, qm1, monkeypatch):
    requests = []

    class Handler(http.server.BaseHTTPRequestHandler):
        """Plays the proxy, and the server behind it."""

        def do_CONNECT(self):
            requests.append((self.path, self.headers["Proxy-Authorization"]))
            self.send_response(200)
            self.end_headers()
            self.close_connection = False

        def do_GET(self):
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps({"channel": [entry(qm1.port)]}).encode())

    for name in list(os.environ):
        if name.lower().endswith("_proxy"):
            monkeypatch.delenv(name)
    monkeypatch.setattr(download, "TIMEOUT_SECONDS", PATIENCE)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        # This spelling reaches the same server, but does not count as loopback.
        host = f"127.1:{server.server_port}"
        background(server.serve_forever, 0.01)
        monkeypatch.setenv("http_proxy", f"http://me:pw@127.0.0.1:{server.server_port}")
        assert reached(cluster, f"http://{host}/proxied") == "QM1"
        assert reached(cluster, f"http://127.0.0.1:{server.server_port}/loopback") == "QM1"
        monkeypatch.setenv("no_proxy", "other,127.*")
        assert reached(cluster, f"http://{host}/excepted") == "QM1"
        server.shutdown()
    assert requests == [(host, "Basic bWU6cHc=")]


def test_a_download_that_is_cut_short_is_a_download_error():
    def answer(listener):
        with listener.accept()[0] as client:
            client.recv(65536)
            client.sendall(b'HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n{"channel": []}')

    with socket.create_server(("127.0.0.1", 0)) as listener:
        background(answer, listener)
        with fails(2600, "before the end"):
            ferrymq.connect(ccdt=f"http://127.0.0.1:{listener.getsockname()[1]}/ccdt.json")
