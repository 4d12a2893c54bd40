"""Opens HTTP(S) connections, through the proxy that the Rust client would choose."""

import base64
import http.client
import os
import ssl
import urllib.parse
import urllib.request
from typing import Any

from .._endpoint import is_loopback

_PROXY_VARIABLES = (
    "ALL_PROXY",
    "all_proxy",
    "HTTPS_PROXY",
    "https_proxy",
    "HTTP_PROXY",
    "http_proxy",
)


def proxy_for(host: str) -> urllib.parse.SplitResult | None:
    """The first variable that names an HTTP proxy applies to both schemes, but not to loopback."""
    exceptions = os.environ.get("NO_PROXY", os.environ.get("no_proxy", ""))
    if is_loopback(host) or any(_matches(p.strip(), host) for p in exceptions.lower().split(",")):
        return None
    for variable in _PROXY_VARIABLES:
        value = os.environ.get(variable, "")
        proxy = urllib.parse.urlsplit(value if "://" in value else f"http://{value}")
        if proxy.scheme == "https":
            raise OSError(f"{variable} must be http://host:port, or add {host} to NO_PROXY")
        if proxy.scheme == "http" and proxy.hostname:
            return proxy
    return None


def basic_credentials(url: urllib.parse.SplitResult) -> str:
    pair = urllib.parse.unquote_to_bytes(f"{url.username}:{url.password or ''}")
    return f"Basic {base64.b64encode(pair).decode()}"


def _matches(pattern: str, host: str) -> bool:
    if pattern.startswith(("*", ".")):
        return host.endswith(pattern.removeprefix("*"))
    if pattern.endswith(("*", ".")):
        return host.startswith(pattern.removesuffix("*"))
    return pattern in (host, f"[{host}]") or (pattern != "" and host.endswith(f".{pattern}"))


class Handler(urllib.request.AbstractHTTPHandler):
    """With `https_only`, a redirect to plain HTTP is refused."""

    http_request = https_request = urllib.request.AbstractHTTPHandler.do_request_

    def __init__(self, context: ssl.SSLContext, *, https_only: bool) -> None:
        super().__init__()
        self._context = context
        self._https_only = https_only

    def http_open(self, request: urllib.request.Request) -> http.client.HTTPResponse:
        if self._https_only:
            raise OSError("the https URL redirects to plain HTTP")
        return self._open(request, http.client.HTTPConnection)

    def https_open(self, request: urllib.request.Request) -> http.client.HTTPResponse:
        return self._open(request, http.client.HTTPSConnection, context=self._context)

    def _open(
        self,
        request: urllib.request.Request,
        kind: type[http.client.HTTPConnection],
        **options: Any,
    ) -> http.client.HTTPResponse:
        def connect(host: str, /, *_: Any, **arguments: Any) -> http.client.HTTPConnection:
            direct = kind(host, **arguments, **options)
            proxy = proxy_for(direct.host.lower())
            if proxy is None:
                return direct
            headers = {"Proxy-Authorization": basic_credentials(proxy)} if proxy.username else {}
            tunnel = kind(proxy.hostname or "", proxy.port or 80, **arguments, **options)
            tunnel.set_tunnel(direct.host, direct.port, headers)
            return tunnel

        return self.do_open(connect, request)
