"""TLS settings, credentials and the bindings socket."""

import contextlib
import socket
import ssl

import pytest
from cryptography.hazmat.primitives import serialization
from harness import PATIENCE, Proxy, background, entry, fails

import ferrymq
from ferrymq._tls import CIPHER_SPECS

NODES = 2


@pytest.mark.parametrize("spec", [spec for spec in CIPHER_SPECS if "_RSA_" not in spec])
def test_each_cipher_spec_connects_to_a_channel_that_requires_it(cluster, qm1, table, spec):
    qm1.mqsc(f"DEFINE CHANNEL(APP.SPEC) CHLTYPE(SVRCONN) REPLACE SSLCIPH({spec})")
    ccdt = table(entry(qm1.port, channel="APP.SPEC", cipherSpecification=spec))
    with cluster.connect("*ANY", ccdt=ccdt) as connection:
        assert connection.user == "app"


@pytest.mark.parametrize(
    ("security", "version", "reason"),
    [
        ({"cipherSpecification": "ANY_TLS13"}, "TLSv1_2", 2393),
        ({"cipherSpecification": "ANY_TLS12"}, "TLSv1_3", 2393),
        ({"cipherSpecification": "TLS_AES_128_GCM_SHA256"}, "TLSv1_3", 2393),
        ({"cipherSpecification": "ECDHE_RSA_AES_128_GCM_SHA256"}, "TLSv1_2", 2393),
        ({"certificatePeerName": "CN=QM2"}, "TLSv1_3", 2398),
    ],
)
def test_a_server_that_breaks_the_entry_receives_nothing(
    cluster, qm1, table, security, version, reason
):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = context.maximum_version = ssl.TLSVersion[version]
    context.load_cert_chain(*map(qm1.config.with_name, ("node.crt", "node.key")))

    def serve():
        try:
            with context.wrap_socket(listener.accept()[0], server_side=True) as secured:
                return secured.recv(1)
        except OSError:
            return b""

    with socket.create_server(("127.0.0.1", 0)) as listener:
        received = background(serve)
        with fails(reason):
            cluster.connect("*ANY", ccdt=table(entry(listener.getsockname()[1], **security)))
        assert received.result(PATIENCE) == b""


def test_an_entry_that_cannot_be_enforced_is_skipped(cluster, qm1, qm2, table):
    refused = [
        entry(qm1.port, cipherSpecification="TLS_RSA_WITH_NULL_SHA256"),
        entry(qm1.port, certificatePeerName="cn=QM1"),
        entry(qm1.port, certificatePeerName="CN=QM2"),
        entry(qm1.port) | {"exits": {"send": [{"name": "encrypt"}]}},
    ]
    with cluster.connect("*ANY", ccdt=table(*refused, entry(qm2.port))) as connection:
        assert connection.queue_manager == "QM2"


def test_tls_mistakes_are_explained(cluster, qm1, own_node, tmp_path):
    with fails(2393, "certificate verify failed"):
        cluster.connect(ca=own_node.cluster.tls["ca"])
    with contextlib.closing(Proxy(qm1.port, "127.0.0.2")) as proxy, fails(2393, "mismatch"):
        cluster.connect(url=f"https://127.0.0.2:{proxy.port}")
    # This spelling reaches the same node, but does not count as loopback.
    with fails(2278, "loopback only"):
        cluster.connect(url=f"http://127.1:{qm1.port}")
    with fails(2538, "use https://"):
        cluster.connect(url=f"http://{qm1.address}")
    with fails(2381, "missing.crt"):
        cluster.connect(cert=tmp_path / "missing.crt")
    with fails(2035):
        cluster.connect(cert=None, key=None)


def test_an_encrypted_key_needs_its_password(cluster, tmp_path):
    key = serialization.load_pem_private_key(cluster.tls["key"].read_bytes(), None)
    encryption = serialization.BestAvailableEncryption(b"sesame")
    pem = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, encryption
    )
    (tmp_path / "key").write_bytes(pem)
    with fails(2381, "key_password"):
        cluster.connect(key=tmp_path / "key")
    with cluster.connect(key=tmp_path / "key", key_password="sesame") as connection:
        assert connection.user == "app"


def test_bindings_identify_the_operating_system_user(bindings_node, os_user):
    with ferrymq.connect(url=f"unix:{bindings_node.bindings}") as connection:
        connection.put("ORDERS", "local")
        bindings_node.restart()
        assert connection.get("ORDERS").user == os_user[:12]
