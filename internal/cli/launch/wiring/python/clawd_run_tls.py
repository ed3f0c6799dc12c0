"""Sends the TLS connections to providers through the proxy of the run, even if the client ignores proxies.

Each patch acts where a library begins TLS, which is below the layers that tests mock. A connection that already leads
to a proxy has the port of that proxy, so it matches no provider and stays as it is.
"""

import os

from clawd_run_settings import is_intercepted, read_settings

TYPE_CHECKING = False  # Importing typing would slow the start of every process.
if TYPE_CHECKING:
    from socket import socket
    from typing import Any

SESSION = os.environ.get("CLAWD_RUN_SESSION", "")
PATIENCE_SECONDS = 30
END_OF_HEADER = b"\r\n\r\n"


def proxy_address() -> "tuple[str, int]":
    host, port = read_settings()["proxy"].split(":")
    return host, int(port)


def tunnel_request(host: str, port: int) -> bytes:
    from base64 import b64encode

    login = b64encode(f"{SESSION}:{read_settings()['password']}".encode()).decode()
    address = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    return f"CONNECT {address} HTTP/1.1\r\nHost: {address}\r\nProxy-Authorization: Basic {login}\r\n\r\n".encode()


def check_answer(answer: bytes) -> None:
    """The proxy writes its answer in one piece, and then waits for the client."""
    if not answer.startswith(b"HTTP/1.1 200") or not answer.endswith(END_OF_HEADER):
        raise ConnectionError(f"the proxy of clawd run answers {answer[:100]!r}: start the program in a new run")


def open_tunnel(host: str, port: int) -> "socket":
    """Blocks only for a round trip on loopback, because the proxy connects to the provider later."""
    import socket

    tunnel = socket.create_connection(proxy_address(), PATIENCE_SECONDS)
    try:
        tunnel.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        tunnel.sendall(tunnel_request(host, port))
        check_answer(tunnel.recv(4096))
    except OSError:
        tunnel.close()
        raise
    return tunnel


def trust_run(context: "Any") -> None:
    """A client that ignores the proxy may also ignore SSL_CERT_FILE. The authority vouches only for providers."""
    if hasattr(context, "load_verify_locations"):
        context.load_verify_locations(cadata=read_settings()["authority"])


def peer_port(sock: "Any") -> int:
    """Returns 0 unless the socket has a TCP connection."""
    try:
        peer = sock.getpeername()
    except (AttributeError, OSError):
        return 0
    return int(peer[1]) if isinstance(peer, tuple) else 0


def patch_ssl(ssl: "Any") -> None:
    """Reaches the clients that block, such as urllib, urllib3 and httpx."""
    wrap = ssl.SSLContext.wrap_socket

    def wrap_socket(self: "Any", sock: "Any", *args: "Any", **options: "Any") -> "Any":
        host = options.get("server_hostname", "")
        port = peer_port(sock)
        if is_intercepted(host, port):
            trust_run(self)
            with sock as direct:
                sock = open_tunnel(host, port)
                sock.settimeout(direct.gettimeout())
        return wrap(self, sock, *args, **options)

    ssl.SSLContext.wrap_socket = wrap_socket


def through_tunnel(connect: "Any") -> "Any":
    """Wraps a function like asyncio's create_connection, which aiohttp uses."""

    async def create_connection(
        loop: "Any", protocol_factory: "Any", host: "Any" = None, port: "Any" = None, **options: "Any"
    ) -> "Any":
        direct = options.get("sock")
        name = options.get("server_hostname") or host
        peer = port or peer_port(direct)
        if not options.get("ssl") or not is_intercepted(name, peer):
            return await connect(loop, protocol_factory, host, port, **options)
        if direct is not None:
            direct.close()
        trust_run(options["ssl"])
        tunnel = open_tunnel(name, peer)
        tunnel.setblocking(False)
        options.update(sock=tunnel, server_hostname=name)
        return await connect(loop, protocol_factory, **options)

    return create_connection


def patch_asyncio(events: "Any") -> None:
    events.BaseEventLoop.create_connection = through_tunnel(events.BaseEventLoop.create_connection)


def patch_uvloop(uvloop: "Any") -> None:
    uvloop.Loop.create_connection = through_tunnel(uvloop.Loop.create_connection)


def patch_anyio(tls: "Any") -> None:
    """Reaches the asynchronous client of httpx."""
    begin = tls.TLSStream.wrap.__func__

    async def wrap(cls: "Any", transport_stream: "Any", **options: "Any") -> "Any":
        anyio = __import__("anyio.abc")
        host = options.get("hostname", "")
        port = transport_stream.extra(anyio.abc.SocketAttribute.remote_port, 0)
        if is_intercepted(host, port):
            trust_run(options.get("ssl_context"))
            await transport_stream.aclose()
            transport_stream = await anyio.connect_tcp(*proxy_address())
            await transport_stream.send(tunnel_request(host, port))
            check_answer(await transport_stream.receive())
        return await begin(cls, transport_stream, **options)

    method: Any = wrap
    tls.TLSStream.wrap = classmethod(method)


PATCHES = {
    "ssl": patch_ssl,
    "asyncio.base_events": patch_asyncio,
    "uvloop": patch_uvloop,
    "anyio.streams.tls": patch_anyio,
}
