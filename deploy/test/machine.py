"""What the tests on the machine of tools/with-docker.sh share: commands, a mock of the internet, and substitutes for public images."""

import os
import pathlib
import re
import shlex
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any

import provider

SOURCE = pathlib.Path("/disk/source")
LOGS = pathlib.Path("/disk/logs")
# The machine and the mock of the internet have these addresses on the link between them.
ADDRESS, INTERNET = "192.0.2.1", "192.0.2.2"
STARTED = time.monotonic()

if pathlib.Path.cwd() != SOURCE or os.getppid() != 1:
    sys.exit("this test changes the network and the Docker engine of its machine: start it with make, which gives it a private machine")


def say(test: str, text: str) -> None:
    print(f"{test}: {time.monotonic() - STARTED:3.0f} s: {text}", file=sys.stderr, flush=True)


def attempt(script: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run(["bash", "-euo", "pipefail", "-c", script], input=stdin, capture_output=True, text=True, timeout=1200)


def shell(script: str, fails_with: str = "", stdin: str = "") -> str:
    """Returns the output of a script, which must succeed, or else fail with this text in its errors."""
    done = attempt(script, stdin)
    assert bool(done.returncode) == bool(fails_with) and fails_with in done.stderr, f"{script}\n{done.stdout}{done.stderr}"
    return done.stdout


def serve(name: str, command: str) -> None:
    """Starts a program that runs until the machine ends."""
    with (LOGS / name).open("w") as log:
        subprocess.Popen(shlex.split(command), stdout=log, stderr=log)


def until(what: str, done: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + 300
    while not (result := done()):
        assert time.monotonic() < deadline, f"not within 300 s: {what}"
        time.sleep(1)
    return result


def until_succeeds(script: str) -> str:
    return until(script, lambda: (done := attempt(script)).returncode == 0 and done).stdout


def section(page: str, heading: str) -> str:
    return (SOURCE / "docs" / page).read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]


def blocks(page: str, heading: str, language: str = "sh") -> list[str]:
    return re.findall(rf"```{language}\n(.*?)```", section(page, heading), re.DOTALL)


def after_make(commands: str) -> str:
    """Returns what follows the first command of a recipe. The machine has no Go, and make has built the binary before."""
    rest, count = re.subn(r"^GOOS=linux make build( && |\n)", "", commands)
    assert count == 1, f"the recipe does not begin with a build for Linux: {commands}"
    return rest


def start_internet() -> None:
    """Starts a DNS server and the provider in the network namespace internet. The server knows only the name of the provider."""
    shell(f"""
        ip netns add internet
        ip link add uplink up type veth peer name eth0 netns internet
        ip address add {ADDRESS}/24 dev uplink
        ip -netns internet address add {INTERNET}/24 dev eth0
        ip -netns internet link set eth0 up
        ip -netns internet route add default via {ADDRESS}
        echo nameserver {INTERNET} >/etc/resolv.conf
        cd /disk
        clawd ca init --dir public-ca
        clawd ca issue provider --dir public-ca --for server --host api.openai.com
    """)
    serve("dns", f"ip netns exec internet dnsmasq --no-daemon --no-resolv --no-hosts --address=/#/ --host-record=api.openai.com,{INTERNET}")
    serve("provider", f"ip netns exec internet python3 -B {provider.__file__} /disk/provider.crt /disk/provider.key")
    until_succeeds(f"curl -sS --cacert /disk/public-ca/ca.crt {provider.REQUEST} https://api.openai.com")


def substitute_debian() -> str:
    """Creates the base image of the Dockerfile, and describes it. It trusts the authority of the provider like a public one."""
    [name] = re.findall(r"(?m)^FROM (debian:12\S*)", (SOURCE / "deploy/docker/Dockerfile").read_text())
    roots = "./etc/ssl/certs/ca-certificates.crt"
    shell(f"""
        cd "$(mktemp -d)"
        tar -xf /disk/debian.tar {roots}
        cat /disk/public-ca/ca.crt >>{roots}
        tar --delete -f /disk/debian.tar {roots}
        tar --append -f /disk/debian.tar {roots}
        docker import /disk/debian.tar {name}
    """)
    return f"{name} by a minimal Debian 12 that already has the package ca-certificates"


def substitute(name: str, programs: str, *instructions: str, prepare: str = "") -> None:
    """Creates an image of programs of this machine with their libraries. The script prepare runs in the root of the image."""
    changes = shlex.join(f"--change={instruction}" for instruction in instructions)
    shell(f"""
        cd "$(mktemp -d)"
        chmod 0755 .
        programs=$(which {programs})
        cp --parents --dereference $programs $(ldd $programs | grep -o '/[^ :]*lib[^ :]*' | sort -u) .
        {prepare}
        tar -c . | docker import {changes} - {name}
        rm -r "$PWD"
    """)


def print_logs() -> None:
    for log in sorted(LOGS.iterdir()):
        print(f"--- {log.name}", *(line[:400] for line in log.read_text().splitlines()[-12:]), sep="\n", file=sys.stderr)
