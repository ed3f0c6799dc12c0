"""A node behind TLS: whom a client believes, and that it asks nobody else."""

from __future__ import annotations

import socket
import ssl
import subprocess
import threading
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

import httpx2
import pytest

from openclaw_rating import (
    APIConnectionError,
    AsyncOpenClawClient,
    AsyncTokenBucket,
    ConfigurationError,
    OpenClawClient,
    TokenBucket,
)
from openclaw_rating.testing import ClawdProcess
from test_lifetime import sources_after_a_late_patch
from waiting import PATIENT


@dataclass
class Secured:
    """Where TLS ends in front of a node, and the authority that vouches for it."""

    url: str
    authority: Path


class Terminator:
    """Takes TLS off connections and passes the bytes on, as a load balancer does."""

    def __init__(self, certificate: Path, key: Path, target: tuple[str, int], clients: Path | None = None) -> None:
        self._context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self._context.load_cert_chain(certificate, key)
        if clients is not None:
            self._context.verify_mode = ssl.CERT_REQUIRED
            self._context.load_verify_locations(clients)
        self._target = target
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port = int(self._listener.getsockname()[1])
        self._open = ExitStack()
        self._threads = [threading.Thread(target=self._accept)]
        self._threads[0].start()

    def _accept(self) -> None:
        while True:
            try:
                plain, _ = self._listener.accept()
            except OSError:
                return  # closed
            with suppress(OSError):
                inside = self._open.enter_context(self._context.wrap_socket(plain, server_side=True))
                outside = self._open.enter_context(socket.create_connection(self._target))
                for source, target in ((inside, outside), (outside, inside)):
                    self._threads.append(threading.Thread(target=self._pass, args=(source, target)))
                    self._threads[-1].start()

    @staticmethod
    def _pass(source: socket.socket, target: socket.socket) -> None:
        with suppress(OSError):
            while part := source.recv(65536):
                target.sendall(part)
        with suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()
        self._threads[0].join()
        self._open.close()
        for thread in self._threads:
            thread.join()


def vouched(here: Path, name: str) -> tuple[Path, Path]:
    """A certificate that vouches for itself, and its key."""
    certificate, key = here / f"{name}.pem", here / f"{name}.key"
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
         "-keyout", key, "-out", certificate, "-days", "2", "-subj", "/CN=localhost",
         "-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1"],
        check=True, capture_output=True,
    )  # fmt: skip
    return certificate, key


@pytest.fixture(scope="module")
def secured(clawd: ClawdProcess, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Secured]:
    certificate, key = vouched(tmp_path_factory.mktemp("tls"), "ca")
    node = urlsplit(clawd.url)
    terminator = Terminator(certificate, key, (node.hostname or "", node.port or 0))
    yield Secured(f"https://127.0.0.1:{terminator.port}", certificate)
    terminator.close()


def test_an_authority_of_ones_own(secured: Secured, key: str) -> None:
    context = ssl.create_default_context(cafile=str(secured.authority))
    with (
        httpx2.Client(verify=context) as http,
        OpenClawClient(base_url=secured.url, timeout=PATIENT, http_client=http) as client,
    ):
        bucket = TokenBucket(client=client, capacity=10, refill_rate=1, interval_seconds=3600)
        assert [bucket.try_consume(key, 5).source for _ in range(2)] == ["node"] * 2
        assert not bucket.consume(key)


def test_the_environment_names_the_authority(secured: Secured, key: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(secured.authority))
    with OpenClawClient(base_url=secured.url, timeout=PATIENT) as client:
        assert TokenBucket(client=client, capacity=10).try_consume(key).source == "node"


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_an_authority_that_an_editor_saved(
    encoding: str, secured: Secured, key: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    authority = tmp_path / "ca.crt"
    authority.write_text(f"# Türkçe\n{secured.authority.read_text()}", encoding)
    monkeypatch.setenv("OPENCLAW_CA_FILE", f'"{authority}"')  # as an environment file has it
    with OpenClawClient(base_url=secured.url, timeout=PATIENT) as client:
        assert TokenBucket(client=client, capacity=10).try_consume(key).source == "node"


async def test_awaiting_too(secured: Secured, key: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(secured.authority))
    async with AsyncOpenClawClient(base_url=secured.url, timeout=PATIENT) as client:
        assert (await AsyncTokenBucket(client=client, capacity=10).try_consume(key)).source == "node"


@pytest.mark.parametrize("variable", ["SSL_CERT_FILE", "OPENCLAW_CA_FILE"])
def test_gevent_patches_ssl_after_the_fork(secured: Secured, variable: str) -> None:
    assert sources_after_a_late_patch(CLAWD_ADDR=secured.url, **{variable: str(secured.authority)}) == ["node"]


@pytest.mark.parametrize(("name", "source"), [("localhost", "node"), ("other.localhost", "local")])
async def test_the_certificate_must_have_the_name_and_not_its_address(
    secured: Secured, key: str, monkeypatch: pytest.MonkeyPatch, name: str, source: str
) -> None:
    resolve = socket.getaddrinfo
    monkeypatch.setattr(socket, "getaddrinfo", lambda _, *rest, **options: resolve("127.0.0.1", *rest, **options))
    url = secured.url.replace("127.0.0.1", name)
    async with AsyncOpenClawClient(base_url=url, timeout=PATIENT, ca_file=str(secured.authority)) as client:
        assert (await AsyncTokenBucket(client, capacity=10).try_consume(key)).source == source


def test_nobody_vouches(secured: Secured, key: str) -> None:
    """A certificate that is not believed is no node: what is decided here is decided without it."""
    with OpenClawClient(base_url=secured.url, timeout=PATIENT) as client:
        assert TokenBucket(client=client, capacity=10).try_consume(key).source == "local"
        client.close()
    with (
        OpenClawClient(base_url=secured.url, timeout=PATIENT, on_unavailable="raise", max_retries=0) as client,
        pytest.raises(APIConnectionError, match="certificate"),
    ):
        TokenBucket(client=client, capacity=10).consume(key)


@dataclass
class Mutual(Secured):
    """What asks its clients for a certificate, too."""

    client: tuple[Path, Path]
    stranger: tuple[Path, Path]


@pytest.fixture(scope="module")
def mutual(clawd: ClawdProcess, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Mutual]:
    here = tmp_path_factory.mktemp("mutual")
    certificate, key = vouched(here, "server")
    client, stranger = vouched(here, "client"), vouched(here, "stranger")
    node = urlsplit(clawd.url)
    terminator = Terminator(certificate, key, (node.hostname or "", node.port or 0), clients=client[0])
    yield Mutual(f"https://127.0.0.1:{terminator.port}", certificate, client, stranger)
    terminator.close()


def test_a_certificate_of_the_client(mutual: Mutual, key: str) -> None:
    with OpenClawClient(
        base_url=mutual.url,
        timeout=PATIENT,
        ca_file=str(mutual.authority),
        client_cert_file=str(mutual.client[0]),
        client_key_file=str(mutual.client[1]),
    ) as client:
        assert TokenBucket(client=client, capacity=10).try_consume(key, 5).source == "node"


async def test_a_certificate_from_the_environment(mutual: Mutual, key: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OPENCLAW_CA_FILE", str(mutual.authority))
    monkeypatch.setenv("OPENCLAW_CLIENT_CERT_FILE", str(mutual.client[0]))
    monkeypatch.setenv("OPENCLAW_CLIENT_KEY_FILE", str(mutual.client[1]))
    async with AsyncOpenClawClient(base_url=mutual.url, timeout=PATIENT) as client:
        assert (await AsyncTokenBucket(client=client, capacity=10).try_consume(key)).source == "node"


@pytest.mark.parametrize("shown", ["none", "stranger"])
def test_a_certificate_that_is_not_the_clients(mutual: Mutual, key: str, shown: str) -> None:
    files = {"none": (None, None), "stranger": (str(mutual.stranger[0]), str(mutual.stranger[1]))}[shown]
    with (
        OpenClawClient(
            base_url=mutual.url,
            timeout=PATIENT,
            on_unavailable="raise",
            max_retries=0,
            ca_file=str(mutual.authority),
            client_cert_file=files[0],
            client_key_file=files[1],
        ) as client,
        pytest.raises(APIConnectionError),
    ):
        TokenBucket(client=client, capacity=10).consume(key)


@pytest.mark.parametrize(
    ("files", "named"),
    [
        ({"ca_file": "/no/such/file"}, "ca_file"),
        ({"client_cert_file": "/no/such/file"}, "client_cert_file"),
        ({"client_key_file": "key.pem"}, "client_key_file needs client_cert_file"),
    ],
)
def test_files_that_cannot_be_used(files: dict[str, str], named: str) -> None:
    with pytest.raises(ConfigurationError, match=named):
        OpenClawClient(**files)  # type: ignore[arg-type]
