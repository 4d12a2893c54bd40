"""One verified gRPC connection to one queue manager."""

from __future__ import annotations

import re
import socket
from collections.abc import Iterator
from typing import TypeVar

import grpc
from google.protobuf.message import Message as Proto
from google.rpc.error_details_pb2 import ErrorInfo
from google.rpc.status_pb2 import Status

from . import _tls
from ._endpoint import Address, Channel, UnixAddress, is_loopback
from ._settings import Settings
from ._tunnel import Tunnel, socket_error
from .errors import MQError, Reason
from .v1 import messaging_pb2 as pb

_Response = TypeVar("_Response", bound=Proto)

_SERVICE = "/ferrymq.v1.Messaging/"
_DISCOVERY = "/ferrymq.v1.Discovery/"
_RECEIVE_BYTES_MAX = 128 * 1024 * 1024
"""Above the largest MAXMSGL (100 MiB), so every message fits in one frame."""
_UNSENT_BYTES_MAX = 32 * 1024
_PINGS_PER_TIMEOUT = 4
_NEVER_MS = 2**31 - 1
_REASONS = {
    grpc.StatusCode.UNAUTHENTICATED: Reason.NOT_AUTHORIZED,
    grpc.StatusCode.PERMISSION_DENIED: Reason.NOT_AUTHORIZED,
    grpc.StatusCode.INVALID_ARGUMENT: Reason.OPTIONS_ERROR,
    grpc.StatusCode.OUT_OF_RANGE: Reason.MSG_TOO_BIG_FOR_Q_MGR,
}


class Transport:
    """Connects for queue manager `name` (blank: any), or raises `MQError`."""

    def __init__(
        self,
        settings: Settings,
        channel: Channel,
        address: Address | UnixAddress,
        name: str,
        timeout: float,
        silence_max: float,
    ) -> None:
        self.channel = channel
        self.address = address
        self._metadata = {
            "ferrymq-channel": channel.name,
            "ferrymq-queue-manager": name,
            "ferrymq-app-name": re.sub(r"[^ -~]", "?", settings.application)[:28].strip(),
            "ferrymq-receive-max": str(_RECEIVE_BYTES_MAX),
            "ferrymq-chunks": "false",
            "authorization": settings.credentials.authorization(),
        }
        try:
            remote = self._dial(settings.tls, name, min(timeout, silence_max))
            self._tunnel = Tunnel(remote, silence_max)
        except OSError as error:
            raise socket_error(error, Reason.HOST_NOT_AVAILABLE) from error
        self._grpc = grpc.insecure_channel(self._tunnel.target, self._options(silence_max))
        self.identity = pb.HandshakeResponse()

    @property
    def is_replicated(self) -> bool:
        return self.identity.HasField("location")

    def admit(self, timeout: float) -> None:
        """Ask the queue manager to admit the client, and set `identity`."""
        self.identity = self._handshake(timeout)
        self._metadata["ferrymq-queue-manager"] = self.identity.queue_manager

    def locate(self, timeout: float, hold: float = 0, min_epoch: int = 0) -> pb.Location | None:
        """Where the queue manager runs, if it is replicated. A standby waits `hold` seconds."""
        request = pb.LocateRequest(
            queue_manager=self._metadata["ferrymq-queue-manager"],
            wait_ms=int(hold * 1000),
            min_epoch=min_epoch,
        )
        answer = self.call("Locate", request, pb.LocateResponse, timeout + hold, _DISCOVERY)
        return answer.location if answer.HasField("location") else None

    def call(
        self,
        method: str,
        request: Proto,
        response: type[_Response],
        timeout: float,
        service: str = _SERVICE,
    ) -> _Response:
        rpc = self._grpc.unary_unary(
            service + method, type(request).SerializeToString, response.FromString
        )
        try:
            return rpc(request, timeout=timeout, metadata=self._headers())
        except grpc.RpcError as error:
            raise self.explain(error) from None

    def stream(self, frames: Iterator[pb.SessionRequest]) -> Iterator[pb.SessionResponse]:
        rpc = self._grpc.stream_stream(
            _SERVICE + "Session", pb.SessionRequest.SerializeToString, pb.SessionResponse.FromString
        )
        return rpc(frames, metadata=self._headers())

    def explain(self, error: grpc.RpcError) -> MQError:
        """Translate a gRPC status, using the queue manager's reason code if it has one."""
        text = error.details() or error.code().name
        if info := _error_info(error):
            return MQError(int(info["mqrc"]), info.get("text", text), info.get("object", ""))
        if error.code() == grpc.StatusCode.UNIMPLEMENTED:
            text = "the server is not a FerryMQ node, or too old for this client; upgrade it"
            return MQError(Reason.UNEXPECTED_ERROR, text)
        if error.code() in _REASONS:
            return MQError(_REASONS[error.code()], text)
        text = text.replace(self._tunnel.target, str(self.address))
        return self._tunnel.failure or MQError(Reason.CONNECTION_BROKEN, text)

    def close(self) -> None:
        self._grpc.close()
        self._tunnel.close()

    def _dial(self, files: _tls.TlsFiles, name: str, timeout: float) -> socket.socket:
        if isinstance(self.address, UnixAddress):
            with socket.socket(socket.AF_UNIX) as local:
                local.settimeout(timeout)
                local.connect(self.address.path)
                return local.dup()
        if self.channel.cipher_spec:
            context = _tls.channel_context(files, self.channel, name)
            plain = _connect_tcp(self.address, timeout)
            return _tls.handshake(context, plain, self.address.host, self.channel)
        if not is_loopback(self.address.host):
            text = "plain text is for loopback only; use https:// or set a cipherSpecification"
            raise MQError(Reason.CLIENT_CONN_ERROR, text)
        return _connect_tcp(self.address, timeout)

    def _handshake(self, timeout: float) -> pb.HandshakeResponse:
        try:
            return self.call("Handshake", pb.HandshakeRequest(), pb.HandshakeResponse, timeout)
        except MQError as error:
            if error.reason != Reason.CONNECTION_BROKEN:
                raise
            text = error.text
            if isinstance(self.address, Address) and not self.channel.cipher_spec:
                text += "; if this port speaks TLS, use https:// or set a cipherSpecification"
            raise MQError(Reason.HOST_NOT_AVAILABLE, text) from None

    def _headers(self) -> tuple[tuple[str, str], ...]:
        return tuple((key, value) for key, value in self._metadata.items() if value)

    def _options(self, silence_max: float) -> list[tuple[str, int | str]]:
        authority = str(self.address) if isinstance(self.address, Address) else "localhost"
        ping_ms = int(silence_max * 1000 / _PINGS_PER_TIMEOUT)
        return [
            ("grpc.default_authority", authority),
            ("grpc.enable_http_proxy", 0),
            ("grpc.enable_retries", 0),
            ("grpc.max_receive_message_length", _RECEIVE_BYTES_MAX),
            # grpcio sends the pings; the tunnel decides when the server is silent.
            ("grpc.keepalive_time_ms", min(ping_ms, _NEVER_MS)),
            ("grpc.keepalive_timeout_ms", _NEVER_MS),
            ("grpc.http2.ping_timeout_ms", _NEVER_MS),
            ("grpc.keepalive_permit_without_calls", 1),
            ("grpc.http2.max_pings_without_data", 0),
        ]


def _connect_tcp(address: Address, timeout: float) -> socket.socket:
    connected = socket.create_connection(address, timeout)
    connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    if hasattr(socket, "TCP_NOTSENT_LOWAT"):
        # Keeps an upload out of the kernel's buffer, where the tunnel cannot see its progress.
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NOTSENT_LOWAT, _UNSENT_BYTES_MAX)
    return connected


def _error_info(error: grpc.RpcError) -> dict[str, str]:
    for item in error.trailing_metadata() or ():
        if item.key == "grpc-status-details-bin":
            for detail in Status.FromString(item.value).details:
                info = ErrorInfo()
                if detail.Unpack(info) and info.domain == "ferrymq.dev":
                    return dict(info.metadata)
    return {}
