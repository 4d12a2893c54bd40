"""TLS handshakes that enforce a channel's cipher spec and peer name."""

import socket
import ssl
from dataclasses import dataclass, field
from typing import cast

from ._endpoint import Channel
from ._peer_name import PeerPattern, Subject, describe
from .errors import MQError, Reason

_V12, _V13 = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3

CIPHER_SPECS = {
    "ANY": (_V12, _V13, ""),
    "ANY_TLS12": (_V12, _V12, ""),
    "ANY_TLS12_OR_HIGHER": (_V12, _V13, ""),
    "ANY_TLS13": (_V13, _V13, ""),
    "ANY_TLS13_OR_HIGHER": (_V13, _V13, ""),
    "TLS_AES_128_GCM_SHA256": (_V13, _V13, "TLS_AES_128_GCM_SHA256"),
    "TLS_AES_256_GCM_SHA384": (_V13, _V13, "TLS_AES_256_GCM_SHA384"),
    "TLS_CHACHA20_POLY1305_SHA256": (_V13, _V13, "TLS_CHACHA20_POLY1305_SHA256"),
    "ECDHE_RSA_AES_128_GCM_SHA256": (_V12, _V12, "ECDHE-RSA-AES128-GCM-SHA256"),
    "ECDHE_RSA_AES_256_GCM_SHA384": (_V12, _V12, "ECDHE-RSA-AES256-GCM-SHA384"),
    "ECDHE_ECDSA_AES_128_GCM_SHA256": (_V12, _V12, "ECDHE-ECDSA-AES128-GCM-SHA256"),
    "ECDHE_ECDSA_AES_256_GCM_SHA384": (_V12, _V12, "ECDHE-ECDSA-AES256-GCM-SHA384"),
}
"""Lowest version, highest version and OpenSSL suite name of each SSLCIPH value."""


@dataclass(frozen=True)
class TlsFiles:
    """PEM files. They are read for each connection, so renewed certificates take effect."""

    ca: str = ""
    cert: str = ""
    key: str = ""
    key_password: str = field(default="", repr=False)

    def context(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.hostname_checks_common_name = False
        try:
            if self.ca:
                context.load_verify_locations(self.ca)
        except OSError as error:
            text = f"cannot read PEM CA certificates: {error}"
            raise MQError(Reason.KEY_REPOSITORY_ERROR, text, self.ca) from error
        try:
            if self.cert or self.key:
                context.load_cert_chain(self.cert, self.key or None, self.key_password)
        except OSError as error:
            raise MQError(
                Reason.KEY_REPOSITORY_ERROR,
                f"cannot load certificate {self.cert!r} with key {self.key!r}: {error}. "
                "Both must be PEM (convert with `openssl pkcs12 -in FILE.p12 -out FILE.pem`), "
                "and an encrypted key needs key_password",
            ) from error
        return context


def channel_context(files: TlsFiles, channel: Channel, queue_manager: str) -> ssl.SSLContext:
    if not files.ca:
        raise MQError(Reason.KEY_REPOSITORY_ERROR, "TLS needs a CA: pass ca or set FERRYMQ_CA")
    context = files.context()
    context.minimum_version, context.maximum_version, suite = CIPHER_SPECS[channel.cipher_spec]
    if suite and context.maximum_version == _V12:
        context.set_ciphers(suite)
    # The second id lets the node choose the channel's CERTLABL and SSLCIPH.
    context.set_alpn_protocols(["h2", f"ferrymq:{channel.name}:{queue_manager}"])
    return context


def handshake(
    context: ssl.SSLContext, plain: socket.socket, host: str, channel: Channel
) -> ssl.SSLSocket:
    """Secure the socket and check the server before any application data is sent."""
    secured = context.wrap_socket(plain, server_hostname=host)
    try:
        _check_suite(secured, channel.cipher_spec)
        _check_peer_name(secured, channel.peer_name)
    except BaseException:
        secured.close()
        raise
    return secured


def _check_suite(secured: ssl.SSLSocket, cipher_spec: str) -> None:
    # The ssl module cannot restrict the TLS 1.3 suites that it offers.
    wanted = CIPHER_SPECS[cipher_spec][2]
    negotiated = (secured.cipher() or ("none",))[0]
    if wanted and negotiated != wanted:
        raise MQError(
            Reason.SSL_INITIALIZATION_ERROR,
            f"the server chose {negotiated}; set SSLCIPH({cipher_spec}) on its SVRCONN channel, "
            "or use ANY_TLS13 in the CCDT",
        )


def _check_peer_name(secured: ssl.SSLSocket, pattern: str) -> None:
    certificate = secured.getpeercert() or {}
    subject = cast(Subject, certificate.get("subject", ()))
    serial = str(certificate.get("serialNumber", ""))
    if pattern and not PeerPattern(pattern).matches(subject, serial):
        text = f"the server is {describe(subject)}, but certificatePeerName is {pattern}"
        raise MQError(Reason.SSL_PEER_NAME_MISMATCH, text)
