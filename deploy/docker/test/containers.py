"""The image, and single containers of it."""

import http.client
import json
import os
import re
import tarfile
from typing import Any

from machine import ADDRESS, INTERNET, SOURCE, after_make, attempt, blocks, section, shell, until

INSTALL = ("operate/install.md", "On a server")


def inspect(container: str) -> dict[str, Any]:
    return json.loads(shell(f"docker inspect {container}"))[0]


def await_health(container: str) -> str:
    """Waits for the verdict of the image's health check, and returns the container."""

    def has_verdict() -> bool:
        state = inspect(container)["State"]
        assert state["Running"] and state["Health"]["Status"] != "unhealthy", f"{container}: {state}"
        return state["Health"]["Status"] == "healthy"

    until(f"{container} is healthy", has_verdict)
    return container


def start(arguments: str) -> str:
    return await_health(shell(f"docker run --detach {arguments}").strip())


def start_as_in_the_manual(options: str = "") -> str:
    [command] = blocks(*INSTALL)
    return start(f"{options} {command.removeprefix('docker run --detach ')}")


def stop(container: str) -> None:
    shell(f"docker stop {container}")
    code = inspect(container)["State"]["ExitCode"]
    assert code == 0, f"docker stop has ended the node with the code {code}"


def build() -> None:
    """Both of Docker's builders make an image that runs, although only its owner may read the binary."""
    [command] = re.findall(r"\| Docker \| `(.*)` \|", section(*INSTALL))
    (SOURCE / "bin/clawd").chmod(0o700)
    for uses_buildkit in (0, 1):
        shell(f"export DOCKER_BUILDKIT={uses_buildkit}; {after_make(command)}")
        assert shell("docker run --rm clawd version") == shell("clawd version")
    shell("docker run --rm --entrypoint sh clawd", fails_with="not found")


def published_port() -> None:
    """The container of the manual serves only this machine, stops cleanly, and leaves its data to the next container."""
    container = start("-p 127.0.0.1:8080:8080 clawd")
    assert attempt("curl -s http://localhost:8080/readyz").returncode, "the default command serves others without a key"
    shell(f"docker rm --force {container}")

    container = start_as_in_the_manual()
    shell("curl -sSf -X PUT --data yes http://localhost:8080/v1/kv/kept")
    shell(f"ip netns exec internet curl -sS http://{ADDRESS}:8080/readyz", fails_with="Failed to connect")
    stop(container)
    shell(f"docker rm {container}")
    start_as_in_the_manual()
    assert shell("curl -sSf http://localhost:8080/v1/kv/kept") == "yes"


def memory_limit() -> None:
    """A node with 256 MiB of memory stores 500 MB, and writes a backup of them."""
    container = start_as_in_the_manual("--memory 256m")
    assert inspect(container)["HostConfig"]["Memory"] == 256 << 20, "the engine cannot limit memory on this machine"
    connection = http.client.HTTPConnection("localhost:8080", timeout=120)
    for key in range(500):
        connection.request("PUT", f"/v1/kv/{key}", os.urandom(1_000_000), {"Content-Type": "application/octet-stream"})
        response = connection.getresponse()
        answer = response.read()
        assert response.status < 300, f"value {key}: {answer}"
    assert int(shell(f"docker exec {container} clawd backup - | wc --bytes")) > 500_000_000
    state = inspect(container)["State"]
    assert state["Running"] and not state["OOMKilled"], state


def health_check() -> None:
    """The health check follows another port, TLS and client certificates, in flags, variables and a file."""
    shell("""
        mkdir /disk/pki && cd /disk/pki
        clawd ca init --dir . && clawd ca issue tls --dir . --for server --host clawd.example.com
        printf '%s\\n' 'http_addr: 127.0.0.1:9443' 'tls_cert_file: /pki/tls.crt' 'tls_key_file: /pki/tls.key' >clawd.yaml
        chmod 0644 *
    """)
    variables = "-e CLAWD_TLS_CERT_FILE=/pki/tls.crt -e CLAWD_TLS_KEY_FILE=/pki/tls.key"
    containers = [
        shell(f"docker run --detach -v /disk/pki:/pki:ro {arguments}").strip()
        for arguments in (
            "--init clawd serve --http-addr 0.0.0.0:9000 --insecure",
            f"{variables} clawd",
            f"{variables} clawd serve --tls-client-ca-file /pki/ca.crt",
            "clawd serve --config /pki/clawd.yaml",
        )
    ]
    for container in containers:
        await_health(container)

    # An empty node is not ready while its only peer does not answer, which the check must notice.
    shell(f"iptables --insert FORWARD --destination {INTERNET} --protocol tcp --dport 7946 --jump DROP")
    shell("head -c 32 /dev/urandom | base64 | tee /disk/pki/gossip.key >/disk/pki/peer.secret")
    cluster = "--gossip-addr 0.0.0.0:7946 --peer-addr 0.0.0.0:8081 --gossip-key-file /pki/gossip.key --peer-secret-file /pki/peer.secret"
    waiting = shell(f"docker run --detach -v /disk/pki:/pki:ro {variables} clawd serve {cluster} --join {INTERNET}:7946").strip()
    until("the check fails", lambda: any("not ready" in check["Output"] for check in inspect(waiting)["State"]["Health"]["Log"]))
    assert inspect(waiting)["State"]["Health"]["Status"] != "healthy"


def debug_bundle() -> None:
    """A container without a writable directory hands out the state of its node."""
    container = start("--read-only clawd")
    shell(f"docker exec {container} clawd debug bundle", fails_with="clawd debug bundle - >")
    shell(f"docker exec {container} clawd debug bundle - >/disk/bundle.tar.gz")
    with tarfile.open("/disk/bundle.tar.gz") as bundle:
        assert "clawd-debug/MANIFEST.txt" in bundle.getnames()
