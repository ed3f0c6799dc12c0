"""Light connections, for the calls that a service makes before each of its own requests.

Such a call costs several times more in httpx2 than on the node. These connections send a finished message, and
httptools parses the answer. They raise the errors of httpx2. All other calls stay with httpx2, and so do these if
httptools is missing, if they need a proxy, or if a tracer or a mock has replaced the transport of httpx2.
"""

from __future__ import annotations

import inspect
import select
import socket
import ssl
import threading
import time
from collections import defaultdict, deque
from functools import cached_property, lru_cache
from importlib.util import find_spec
from pathlib import Path
from types import FunctionType
from typing import TYPE_CHECKING, Generic, NamedTuple, TypeVar
from urllib.request import getproxies

import httpcore2
import httpx2

from ._http import IDLE_SECONDS, MAX_CONNECTIONS, is_loopback

MAX_HEAD_BYTES = 100 * 1024  # as in httpx2
HAS_PARSER = find_spec("httptools") is not None  # Some systems have no wheel of it.

if TYPE_CHECKING or HAS_PARSER:
    import httptools

if TYPE_CHECKING:
    from ._flow import Post


class Target(NamedTuple):
    """The parts of a base URL."""

    host: str
    port: int
    tls: bool
    authority: str
    prefix: str


@lru_cache(maxsize=256)
def target_of(base: str) -> Target:
    """Take a base URL apart."""
    url = httpx2.URL(base)
    tls = url.scheme == "https"
    port = url.port or (443 if tls else 80)
    return Target(url.raw_host.decode(), port, tls, url.netloc.decode(), url.raw_path.decode().rstrip("/"))


class Reply(NamedTuple):
    """A complete response."""

    status_code: int
    headers: dict[str, str]
    content: bytes


def _decoded(reply: Reply) -> Reply:
    """A proxy may compress an answer."""
    coding = {"content-encoding": reply.headers.pop("content-encoding")}
    return reply._replace(content=httpx2.Response(reply.status_code, headers=coding, content=reply.content).content)


class Connection:
    """The responses on one socket. httptools calls the methods whose names begin with `on_`."""

    def __init__(self) -> None:
        self._headers: dict[str, str] = {}
        self._body: list[bytes] = []
        self.on_body = self._body.append
        self._parser = httptools.HttpResponseParser(self)
        self._head_bytes: int | None = 0  # None after a complete head
        self._reply: Reply | None = None
        self.descriptor = -1
        self.reusable = False
        self.idle_since = 0.0

    def on_header(self, name: bytes, value: bytes) -> None:
        field = name.decode().lower()
        text = value.decode("latin-1")
        self._headers[field] = f"{self._headers[field]}, {text}" if field in self._headers else text

    def on_message_complete(self) -> None:
        status = self._parser.get_status_code()
        if self._reply is not None:
            self.reusable = False  # No call has asked for a second response.
        elif status >= 200:
            self._reply = Reply(status, self._headers, b"".join(self._body))
            # After an error of a node, a balancer may lead a new connection to another one.
            self.reusable = status < 500 and self._parser.should_keep_alive()
        self._headers = {}
        self._body.clear()
        self._head_bytes = 0

    def on_headers_complete(self) -> None:
        self._head_bytes = None

    def feed(self, data: bytes) -> Reply | None:
        """Take received bytes, or none at the end of the stream. Returns the response once it is complete."""
        try:
            self._parser.feed_data(data)
        except (httptools.HttpParserError, httptools.HttpParserUpgrade) as exc:
            self.reusable = False
            if self._reply is None:
                raise httpx2.RemoteProtocolError(str(exc)) from exc
        if not data:
            if self._head_bytes is not None or self._headers.keys() & {"content-length", "transfer-encoding"}:
                raise httpx2.RemoteProtocolError("the server disconnected without a complete response")
            self.on_message_complete()
            self.reusable = False
        reply = self._reply
        self._reply = None
        if reply is not None:
            return _decoded(reply) if "content-encoding" in reply.headers else reply
        if self._head_bytes is not None:
            self._head_bytes += len(data)
            if self._head_bytes > MAX_HEAD_BYTES:
                raise httpx2.RemoteProtocolError("the head of the response is too long")
        return None

    def is_usable(self) -> bool:
        """Whether an idle connection is still open. Its socket is readable only if the server has closed it."""
        if not self.reusable or time.monotonic() - self.idle_since > IDLE_SECONDS:
            return False
        if not hasattr(select, "poll"):
            return not select.select([self.descriptor], [], [], 0)[0]
        return not self._poller.poll(0)

    @cached_property
    def _poller(self) -> select.poll:
        poller = select.poll()
        poller.register(self.descriptor, select.POLLIN)
        return poller

    def close(self) -> None:
        raise NotImplementedError


C = TypeVar("C", bound=Connection)


def _is_original(method: object) -> bool:
    """Whether a method is a plain function in a file of the library. Anything else leaves the calls to httpx2."""
    folders = {Path(inspect.getfile(library)).parent for library in (httpx2, httpcore2)}
    return type(method) is FunctionType and not folders.isdisjoint(Path(inspect.getfile(method)).parents)


class Pool(Generic[C]):
    """The idle connections of one client. A deque needs no lock."""

    def __init__(self, tls: ssl.SSLContext | None) -> None:
        self._given_tls = tls
        self._proxied = bool(getproxies())
        self._idle: defaultdict[str, deque[C]] = defaultdict(deque)
        self._closed = False
        self._methods: tuple[object, object] = None, None
        self._is_patched = False

    @cached_property
    def _tls(self) -> ssl.SSLContext:
        tls = self._given_tls or httpx2.create_ssl_context()
        tls.set_alpn_protocols(["http/1.1"])
        return tls

    def reaches(self, url: str) -> bool:
        """Whether the calls to a base URL can do without httpx2."""
        if not HAS_PARSER or (self._proxied and not is_loopback(target_of(url).host)):
            return False
        outer, inner = self._replaceable()
        if outer is not self._methods[0] or inner is not self._methods[1]:
            self._is_patched = not (_is_original(outer) and _is_original(inner))
            self._methods = outer, inner
        return not self._is_patched

    def _replaceable(self) -> tuple[object, object]:
        """The methods that tracers and mocks replace."""
        raise NotImplementedError

    def _take(self, url: str) -> C | None:
        while True:
            try:
                connection = self._idle[url].pop()
            except IndexError:
                return None
            if connection.is_usable():
                return connection
            connection.close()

    def _keep(self, url: str, connection: C) -> None:
        if not connection.reusable:
            connection.close()
            return
        connection.idle_since = time.monotonic()
        self._idle[url].append(connection)
        if self._closed:  # An earlier check would miss a `close` by another thread just before the append.
            self._drop_idle(url)

    def _fail(self, url: str, connection: C, cause: BaseException) -> None:
        connection.close()
        if isinstance(cause, httpx2.TransportError):
            self._drop_idle(url)  # A balancer may lead them all to the same node.

    def _drop_idle(self, url: str) -> None:
        while (connection := self._take(url)) is not None:
            connection.close()

    def close(self) -> None:
        """Close all connections."""
        self._closed = True
        for url in list(self._idle):
            self._drop_idle(url)


def read_seconds(post: Post) -> float | None:
    """How long the answer may take."""
    return None if post.timeout.read is None else post.timeout.read + post.waits


class _Blocking(Connection):
    def __init__(self, connected: socket.socket) -> None:
        super().__init__()
        self._socket = connected
        self.descriptor = connected.fileno()

    def exchange(self, post: Post) -> Reply:
        connected = self._socket
        seconds = read_seconds(post)
        reply = None
        try:
            if connected.gettimeout() != seconds:
                connected.settimeout(seconds)
            connected.sendall(post.message)
            while reply is None:
                reply = self.feed(connected.recv(16384))
        except TimeoutError as exc:
            raise httpx2.ReadTimeout(str(exc)) from exc
        except OSError as exc:
            raise httpx2.ReadError(str(exc)) from exc
        return reply

    def close(self) -> None:
        self._socket.close()


class Light(Pool[_Blocking]):
    """Light connections that block. Safe for concurrent use."""

    def __init__(self, tls: ssl.SSLContext | None) -> None:
        super().__init__(tls)
        self._places = threading.Semaphore(MAX_CONNECTIONS)

    def _replaceable(self) -> tuple[object, object]:
        return httpx2.HTTPTransport.handle_request, httpcore2.ConnectionPool.handle_request

    def post(self, post: Post) -> Reply:
        """Send a message, and read its answer."""
        if not self._places.acquire(timeout=post.timeout.pool):
            raise httpx2.PoolTimeout("all connections are in use")
        try:
            connection = self._take(post.url) or self._connect(target_of(post.url), post.timeout.connect)
            try:
                reply = connection.exchange(post)
            except BaseException as exc:
                self._fail(post.url, connection, exc)
                raise
            self._keep(post.url, connection)
            return reply
        finally:
            self._places.release()

    def _connect(self, target: Target, seconds: float | None) -> _Blocking:
        try:
            connected = socket.create_connection((target.host, target.port), seconds)
            connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if target.tls:
                connected = self._tls.wrap_socket(connected, server_hostname=target.host)
        except TimeoutError as exc:
            raise httpx2.ConnectTimeout(str(exc)) from exc
        except OSError as exc:
            raise httpx2.ConnectError(str(exc)) from exc
        return _Blocking(connected)
