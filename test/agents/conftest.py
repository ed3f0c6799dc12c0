"""Fixtures for the tests of real programs. run.sh starts them in namespaces whose only network is loopback."""

import os
import socket
import ssl
import subprocess
import threading
from pathlib import Path
from unittest import mock

import pytest

from guide import started_node
from provider import Provider
from results import Results

NO_METADATA_SERVICES = {
    "AWS_EC2_METADATA_DISABLED": "true",
    "NO_GCE_CHECK": "true",
    "METADATA_SERVER_DETECTION": "none",
}
"""Keeps the clients of AWS and Google from looking for credentials at the metadata address of a cloud."""
RESULTS = Results()


def pytest_addoption(parser):
    parser.addoption("--runs", type=int, default=300, help="number of runs in each scene of laws.py")


def pytest_terminal_summary(terminalreporter):
    for line in RESULTS.table():
        terminalreporter.write_line(line)


@pytest.fixture
def results():
    return RESULTS


@pytest.fixture(autouse=True)
def _isolated(tmp_path, monkeypatch):
    assert [name for _, name in socket.if_nameindex()] == ["lo"], "run these tests with make agents-test"
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    for name, value in NO_METADATA_SERVICES.items():
        monkeypatch.setenv(name, value)
    (tmp_path / "project").mkdir()
    monkeypatch.chdir(tmp_path / "project")
    with mock.patch.dict(os.environ):
        yield


@pytest.fixture(scope="session")
def hosts(tmp_path_factory):
    """A directory with a root and with a certificate for the names in the file `hosts`."""
    directory = tmp_path_factory.mktemp("hosts")
    lines = [line for line in Path(__file__).with_name("hosts").read_text().splitlines() if not line.startswith("#")]
    names = ",".join(f"DNS:{host}" for line in lines for host in line.split()[1:])
    for options in (
        "-keyout root.key -out root.pem -subj /CN=root -addext keyUsage=critical,keyCertSign",
        "-keyout host.key -out host.pem -subj /CN=host -CA root.pem -CAkey root.key "
        f"-addext basicConstraints=CA:FALSE -addext subjectAltName={names}",
    ):
        command = f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 {options}"
        subprocess.run(command.split(), cwd=directory, check=True, capture_output=True)
    return directory


@pytest.fixture
def tls(hosts, monkeypatch):
    """The server's side of TLS for the host names. The user's environment trusts its root."""
    monkeypatch.setenv("SSL_CERT_FILE", str(hosts / "root.pem"))
    monkeypatch.setenv("NODE_EXTRA_CA_CERTS", str(hosts / "root.pem"))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(hosts / "host.pem", hosts / "host.key")
    return context


def serving(server):
    with server:
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.shutdown()


@pytest.fixture
def provider():
    """A provider at a base URL."""
    yield from serving(Provider())


@pytest.fixture
def hosted(tls):
    """The providers under their real host names."""
    yield from serving(Provider(tls))


@pytest.fixture
def providers(hosted):
    """The same, behind the node of the guide "Give an agent a budget"."""
    with started_node():
        yield hosted
