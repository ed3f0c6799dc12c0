"""The HTTP client that is used unless one is given.

A bucket is asked before every call of a model, so what an `httpx2.Client` does around its transport (cookies,
redirects, authentication, hooks, a line in the log) is left out: none of it is wanted here, and it is a third of the
time. Proxies are wanted: where the environment names one, a whole `httpx2.Client` sends what leaves this machine.
"""

from __future__ import annotations

import ssl
from functools import lru_cache
from ipaddress import ip_address
from typing import Protocol
from urllib.request import getproxies

import httpx2

MAX_CONNECTIONS = 256
IDLE_SECONDS = 30
LIMITS = httpx2.Limits(max_connections=MAX_CONNECTIONS, max_keepalive_connections=128, keepalive_expiry=IDLE_SECONDS)


class Http(Protocol):
    """What is needed of an HTTP client."""

    def send(self, request: httpx2.Request, *, stream: bool = False) -> httpx2.Response: ...
    def close(self) -> None: ...


class AsyncHttp(Protocol):
    """What is needed of an HTTP client that awaits."""

    async def send(self, request: httpx2.Request, *, stream: bool = False) -> httpx2.Response: ...
    async def aclose(self) -> None: ...


class Direct(httpx2.HTTPTransport):
    """Sends requests as they are, on connections that are kept."""

    def send(self, request: httpx2.Request, *, stream: bool = False) -> httpx2.Response:
        """Send a request, and read the answer unless it is to be streamed."""
        response = self.handle_request(request)
        response.request = request
        if not stream:
            _read(response)
        return response


class AsyncDirect(httpx2.AsyncHTTPTransport):
    """Sends requests as they are, on connections that are kept."""

    async def send(self, request: httpx2.Request, *, stream: bool = False) -> httpx2.Response:
        """Send a request, and read the answer unless it is to be streamed."""
        response = await self.handle_async_request(request)
        response.request = request
        if not stream:
            try:
                await response.aread()
            except BaseException:
                await response.aclose()
                raise
        return response


def _read(response: httpx2.Response) -> None:
    try:
        response.read()
    except BaseException:
        response.close()
        raise


class Proxied:
    """Sends requests as the environment says, by way of proxies, but for those to this machine."""

    def __init__(self, verify: ssl.SSLContext | bool) -> None:
        self._near = Direct(verify=verify, limits=LIMITS)
        self._far = httpx2.Client(verify=verify, limits=LIMITS)

    def send(self, request: httpx2.Request, *, stream: bool = False) -> httpx2.Response:
        """Send a request."""
        return (self._near if is_loopback(request.url.host) else self._far).send(request, stream=stream)

    def close(self) -> None:
        """Close all connections."""
        self._near.close()
        self._far.close()


class AsyncProxied:
    """Sends requests as the environment says, by way of proxies, but for those to this machine."""

    def __init__(self, verify: ssl.SSLContext | bool) -> None:
        self._near = AsyncDirect(verify=verify, limits=LIMITS)
        self._far = httpx2.AsyncClient(verify=verify, limits=LIMITS)

    async def send(self, request: httpx2.Request, *, stream: bool = False) -> httpx2.Response:
        """Send a request."""
        return await (self._near if is_loopback(request.url.host) else self._far).send(request, stream=stream)

    async def aclose(self) -> None:
        """Close all connections."""
        await self._near.aclose()
        await self._far.aclose()


@lru_cache(maxsize=256)
def is_loopback(host: str) -> bool:
    """Whether a host is this machine, to which no proxy may be asked for the way."""
    if host == "localhost" or host.endswith(".localhost"):
        return True
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return False


def connect(tls: ssl.SSLContext | None = None) -> Http:
    """A client for blocking calls."""
    verify = tls or True
    return Proxied(verify) if getproxies() else Direct(verify=verify, limits=LIMITS)


def connect_async(tls: ssl.SSLContext | None = None) -> AsyncHttp:
    """A client for awaiting calls."""
    verify = tls or True
    return AsyncProxied(verify) if getproxies() else AsyncDirect(verify=verify, limits=LIMITS)
