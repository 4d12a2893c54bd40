"""One verified gRPC connection to one queue manager."""

import os
import re
import urllib.parse
from collections.abc import Callable
from typing import Any

import grpc
from google.protobuf.message import Message as Proto
from google.rpc.error_details_pb2 import ErrorInfo
from google.rpc.status_pb2 import Status

from ._endpoint import Address, Channel, UnixAddress, is_loopback
from ._relay import socket_error
from ._settings import Settings
from ._tasks import Future, Host, Metadata, Options, Wire, wait
from ._tunnel import Tunnel
from .errors import MQError, Reason
from .v1 import messaging_pb2 as pb

_SERVICE = "/ferrymq.v1.Messaging/"
_DISCOVERY = "/ferrymq.v1.Discovery/"
_RECEIVE_BYTES_MAX = 128 * 1024 * 1024
"""Above the largest MAXMSGL (100 MiB), so every message fits in one frame."""
_PINGS_PER_TIMEOUT = 4
_NEVER_MS = 2**31 - 1
_REASONS = {
    grpc.StatusCode.UNAUTHENTICATED: Reason.NOT_AUTHORIZED,
    grpc.StatusCode.PERMISSION_DENIED: Reason.NOT_AUTHORIZED,
    grpc.StatusCode.INVALID_ARGUMENT: Reason.OPTIONS_ERROR,
    grpc.StatusCode.OUT_OF_RANGE: Reason.MSG_TOO_BIG_FOR_Q_MGR,
}
_NOT_LISTENING = re.compile("Connection refused|No such file or directory|Permission denied")


class Transport:
    """grpcio connects to a Unix socket or loopback by itself, and to TLS through a `Tunnel`."""

    def __init__(
        self, channel: Channel, address: Address | UnixAddress, metadata: dict[str, str]
    ) -> None:
        self.channel = channel
        self.address = address
        self.identity = pb.HandshakeResponse()
        self._metadata = metadata
        self._tunnel: Tunnel | None = None
        self._closed: Future[None] = Future()
        self.wire: Wire

    @classmethod
    async def open(
        cls,
        host: Host,
        settings: Settings,
        channel: Channel,
        address: Address | UnixAddress,
        name: str,
        timeout: float,
        silence_max: float,
        *,
        group: str,
    ) -> Transport:
        """Connect for queue manager `name` (blank: any), or raise `MQError`."""
        metadata = {
            "ferrymq-channel": channel.name,
            "ferrymq-queue-manager": name,
            "ferrymq-group": group,
            "ferrymq-redirect": "true",
            "ferrymq-app-name": re.sub(r"[^ -~]", "?", settings.application)[:28].strip(),
            "ferrymq-receive-max": str(_RECEIVE_BYTES_MAX),
            "ferrymq-chunks": "false",
        }

        def dial() -> Tunnel | None:
            metadata["authorization"] = settings.credentials.authorization()
            if isinstance(address, UnixAddress):
                return None
            if channel.cipher_spec:
                return Tunnel(settings.tls, channel, address, name, timeout, silence_max)
            if not is_loopback(address.host):
                text = "plain text is for loopback only; use https:// or set a cipherSpecification"
                raise MQError(Reason.CLIENT_CONN_ERROR, text)
            return None

        transport = cls(channel, address, metadata)
        try:
            transport._tunnel = await host.in_thread(
                dial, lambda late: late.close() if late else None
            )
        except OSError as error:
            raise socket_error(error, Reason.HOST_NOT_AVAILABLE) from error
        transport.wire = host.wire(transport._target(), transport._options(timeout, silence_max))
        return transport

    @property
    def is_replicated(self) -> bool:
        return self.identity.HasField("location")

    def accept_relay(self) -> None:
        """Let a node that does not run the queue manager pass the calls on, and not refuse them."""
        self._metadata["ferrymq-redirect"] = "false"

    async def admit(self, timeout: float) -> None:
        """Ask the queue manager to admit the client, and set `identity`."""
        try:
            request, response = pb.HandshakeRequest(), pb.HandshakeResponse
            self.identity = await self.call("Handshake", request, response, timeout)
        except MQError as error:
            if error.reason != Reason.CONNECTION_BROKEN:
                raise
            text = error.text
            if cause := _NOT_LISTENING.search(text):
                text = cause[0]
            elif isinstance(self.address, Address) and not self.channel.cipher_spec:
                text += "; if this port speaks TLS, use https:// or set a cipherSpecification"
            raise MQError(Reason.HOST_NOT_AVAILABLE, text) from None
        self._metadata["ferrymq-queue-manager"] = self.identity.queue_manager
        if self._tunnel:
            self._tunnel.watch()

    def query_progress(self) -> None:
        """Have `progress_at` brought up to date, which takes a moment."""
        if self._tunnel:
            self._tunnel.query_progress()

    @property
    def progress_at(self) -> float:
        """At which `time.monotonic` a long transfer over TLS last made progress."""
        return self._tunnel.progress_at if self._tunnel else 0.0

    async def locate(
        self, timeout: float, hold: float = 0, min_epoch: int = 0
    ) -> pb.Location | None:
        """Where the queue manager runs, if it is replicated. A standby waits `hold` seconds."""
        request = pb.LocateRequest(
            queue_manager=self._metadata["ferrymq-queue-manager"],
            wait_ms=int(hold * 1000),
            min_epoch=min_epoch,
        )
        answer = await self.call("Locate", request, pb.LocateResponse, timeout + hold, _DISCOVERY)
        return answer.location if answer.HasField("location") else None

    async def call[Response: Proto](
        self,
        method: str,
        request: Proto,
        response: type[Response],
        timeout: float,
        service: str = _SERVICE,
        *,
        headers: Metadata = (),
    ) -> Response:
        if not self._closed.done:
            data = request.SerializeToString()
            answer = self.wire.call(service + method, data, timeout, self._headers() + headers)
            await wait(answer, self._closed)
        if self._closed.done:
            raise MQError(Reason.CONNECTION_BROKEN, "the connection was closed")
        if answer.error:
            raise self.explain(answer.error)
        return response.FromString(answer.result())

    def stream(self, instance: str, receive: Callable[[bytes], None]) -> Future[None]:
        follows = ("ferrymq-follows-homes", "false" if instance == "fixed" else "true")
        extends = ("ferrymq-extended-wait", "true")
        headers = (*self._headers(), ("ferrymq-instance", instance), follows, extends)
        return self.wire.stream(_SERVICE + "Session", headers, receive)

    def explain(self, error: BaseException) -> MQError:
        """Translate a gRPC status, using the queue manager's reason code if it has one."""
        if not isinstance(error, grpc.RpcError):
            return MQError(Reason.CONNECTION_BROKEN, f"the connection ended: {error!r}")
        text = error.details() or error.code().name
        if info := _error_info(error):
            return MQError(int(info["mqrc"]), info.get("text", text), info.get("object", ""))
        if error.code() == grpc.StatusCode.UNIMPLEMENTED:
            text = "the server is not a FerryMQ node, or too old for this client; upgrade it"
            return MQError(Reason.UNEXPECTED_ERROR, text)
        if error.code() in _REASONS:
            return MQError(_REASONS[error.code()], text)
        if self._tunnel and (failure := self._tunnel.failure):
            return failure
        if error.code() == grpc.StatusCode.DEADLINE_EXCEEDED or "ping timeout" in text:
            return socket_error(TimeoutError(), Reason.CONNECTION_BROKEN)
        return MQError(Reason.CONNECTION_BROKEN, text.replace(self._target(), str(self.address)))

    def close(self) -> None:
        if not self._closed.done:
            self._closed.set(None)
            self.wire.close()
            if self._tunnel:
                self._tunnel.close()

    def _target(self) -> str:
        address = UnixAddress(self._tunnel.path) if self._tunnel else self.address
        if isinstance(address, UnixAddress):
            return f"unix:{urllib.parse.quote(os.fsencode(address.path))}"
        if address.host.lower() == "localhost":
            return f"dns:///{address}"
        return f"ipv6:{address}" if ":" in address.host else f"ipv4:{address}"

    def _headers(self) -> Metadata:
        return tuple((key, value) for key, value in self._metadata.items() if value)

    def _options(self, timeout: float, silence_max: float) -> Options:
        def milliseconds(seconds: float) -> int:
            return max(1, min(int(seconds * 1000), _NEVER_MS))

        authority = str(self.address) if isinstance(self.address, Address) else "localhost"
        ping = silence_max / _PINGS_PER_TIMEOUT
        # grpcio sends the pings. The relay judges the silence, because it sees uploads progress.
        answer_ms = _NEVER_MS if self._tunnel else milliseconds(silence_max - ping)
        return [
            ("grpc.default_authority", authority),
            ("grpc.enable_http_proxy", 0),
            ("grpc.enable_retries", 0),
            ("grpc.use_local_subchannel_pool", 1),
            ("grpc.service_config_disable_resolution", 1),
            # Despite its name, this is grpcio's own limit for connecting.
            ("grpc.min_reconnect_backoff_ms", milliseconds(timeout + 1)),
            ("grpc.max_receive_message_length", _RECEIVE_BYTES_MAX),
            ("grpc.keepalive_time_ms", milliseconds(ping)),
            ("grpc.keepalive_timeout_ms", answer_ms),
            ("grpc.http2.ping_timeout_ms", answer_ms),
            ("grpc.keepalive_permit_without_calls", 1),
            ("grpc.http2.max_pings_without_data", 0),
        ]


def is_from_node(error: BaseException) -> bool:
    """Whether a node sent this error. Otherwise the connection has failed."""
    return isinstance(error, grpc.RpcError) and bool(_error_info(error))


def _error_info(error: grpc.RpcError) -> dict[str, str]:
    trailers: Any = error.trailing_metadata()
    for key, value in trailers or ():
        if key == "grpc-status-details-bin":
            for detail in Status.FromString(value).details:
                info = ErrorInfo()
                if detail.Unpack(info) and info.domain == "ferrymq.dev":
                    return dict(info.metadata)
    return {}
