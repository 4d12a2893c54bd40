"""Passwords and JWTs against CONNAUTH."""

import time

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from harness import fails, wait_until

KEY = ec.generate_private_key(ec.SECP256R1())


def token(user, lifetime=3600):
    claims = {"iss": "idp", "aud": "mq", "sub": user, "groups": ["Applications"]}
    return jwt.encode(claims | {"exp": int(time.time()) + lifetime}, KEY, "ES256")


@pytest.fixture
def node(own_node):
    pem = KEY.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
    own_node.config.with_name("idp.pem").write_bytes(pem)
    with own_node.config.open("a") as config:
        config.write('\n[auth.jwt]\nissuer = "idp"\naudience = "mq"\n')
        config.write('keys = ["idp.pem"]\ngroups_claim = "groups"\n')
    own_node.restart()
    own_node.mqsc("ALTER AUTHINFO(USERS) AUTHTYPE(IDPWOS) CHCKCLNT(REQUIRED) FAILDLAY(0)")
    return own_node


def test_a_password_admits_its_user_until_the_user_is_disabled(node, tmp_path, monkeypatch):
    password, file = "correct: hörse battery", tmp_path / "password"
    file.write_bytes(password.encode() + b"\r\n")
    add = ["auth", "user", "add", "shop", "--group", "Applications", "--new-password-file", file]
    node.run(*add).check_returncode()
    for credentials in [{}, {"user": "shop", "password": "wrong"}]:
        with fails(2035):
            node.cluster.connect(**credentials)
    with node.cluster.connect(user="shop", password=password) as connection:
        connection.put("ORDERS", "x")
    monkeypatch.setenv("FERRYMQ_USER", "shop")
    monkeypatch.setenv("FERRYMQ_PASSWORD_FILE", str(file))
    with node.cluster.connect() as connection:
        assert connection.get("ORDERS").user == "shop"
        node.run("auth", "user", "disable", "shop").check_returncode()
        with fails(2035):
            wait_until(lambda: connection.get("ORDERS"))


def test_a_token_file_is_read_again_at_a_reconnect(node, tmp_path, monkeypatch):
    file = tmp_path / "token"
    file.write_text(token("first") + "\n")
    monkeypatch.setenv("FERRYMQ_TOKEN_FILE", str(file))
    with fails(2035):
        node.cluster.connect(token=lambda: token("expired", -3600))
    with node.cluster.connect() as connection:
        connection.put("ORDERS", "x")
        file.write_text(token("second"))
        node.restart()
        assert (connection.get("ORDERS").user, connection.user) == ("first", "second")
