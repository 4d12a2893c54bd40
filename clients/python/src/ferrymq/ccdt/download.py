"""Downloads a table over HTTP(S), and keeps the last good copy on disk."""

import http.client
import os
import tempfile
import urllib.parse
import urllib.request
from pathlib import Path

from .._retry import Deadline
from .._tls import TlsFiles
from ..errors import CcdtError, MQError, Reason
from ._proxy import Handler, basic_credentials
from .schema import SIZE_BYTES_MAX
from .selection import fnv1a64

TIMEOUT_SECONDS = 5.0
BLOCK_BYTES = 64 * 1024


def download(url: str, tls: TlsFiles) -> bytes:
    deadline = Deadline(TIMEOUT_SECONDS)
    try:
        with _opener(url, tls).open(_request(url), timeout=TIMEOUT_SECONDS) as response:
            data = bytearray()
            while len(data) <= SIZE_BYTES_MAX and (block := response.read1(BLOCK_BYTES)):
                data += block
                if not deadline.remaining():
                    raise TimeoutError("timed out")
            if response.length and len(data) <= SIZE_BYTES_MAX:
                raise ConnectionError("the connection closed before the end of the table")
            return bytes(data)
    except ValueError, http.client.InvalidURL:
        # Their texts quote the URL, which may hold secrets.
        raise download_error("invalid URL") from None
    except (OSError, http.client.HTTPException, MQError) as error:
        raise download_error(str(error)) from None


def download_error(cause: str) -> CcdtError:
    return CcdtError(f"cannot download the table: {cause}", reason=Reason.CCDT_URL_ERROR)


def cache_path(url: str) -> Path:
    """The Rust client and the command line use the same file."""
    home = os.environ.get("XDG_CACHE_HOME", "")
    home = home if os.path.isabs(home) else os.path.expanduser("~/.cache")
    return Path(home, "ferrymq", "ccdt", f"{fnv1a64(url):016x}.json")


def save(path: Path, data: bytes) -> None:
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=path.parent) as staging:
        with open(Path(staging, path.name), "wb") as file:
            file.write(data)
            file.flush()
            os.fsync(file.fileno())
        os.replace(file.name, path)


def _request(url: str) -> urllib.request.Request:
    parts = urllib.parse.urlsplit(url)
    credentials, _, host = parts.netloc.rpartition("@")
    request = urllib.request.Request(parts._replace(netloc=host).geturl())
    if credentials:
        request.add_unredirected_header("Authorization", basic_credentials(parts))
    return request


def _opener(url: str, tls: TlsFiles) -> urllib.request.OpenerDirector:
    context = tls.context()
    context.load_default_certs()
    opener = urllib.request.OpenerDirector()
    opener.add_handler(Handler(context, https_only=url.lower().startswith("https:")))
    opener.add_handler(urllib.request.HTTPRedirectHandler())
    opener.add_handler(urllib.request.HTTPErrorProcessor())
    opener.add_handler(urllib.request.HTTPDefaultErrorHandler())
    opener.add_handler(urllib.request.UnknownHandler())
    return opener
