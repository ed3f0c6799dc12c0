"""Each Compose file, unchanged, with the commands of its first line or of the manual."""

import concurrent.futures
import json
import re
import threading

import provider
import yaml
from containers import await_health, inspect
from machine import INTERNET, SOURCE, after_make, blocks, section, shell, substitute, until, until_succeeds

CLUSTER, GATEWAY, SIDECAR = (f"deploy/{name}/compose.yaml" for name in ("compose", "gateway", "sidecar"))
AGENT_IMAGE = "example/agent"


def substitute_images() -> list[str]:
    """Creates the public images that the files name, with the users and the paths of the originals, and describes them."""
    files = {str(path.relative_to(SOURCE)) for path in SOURCE.glob("deploy/**/compose.yaml")}
    assert files == {CLUSTER, GATEWAY, SIDECAR}, f"each Compose file needs a task: {files}"
    haproxy, prometheus, grafana = (
        yaml.safe_load((SOURCE / file).read_text())["services"][service]["image"]
        for file, service in ((GATEWAY, "balancer"), (CLUSTER, "prometheus"), (CLUSTER, "grafana"))
    )
    substitute(haproxy, "haproxy", "USER 99", 'CMD ["haproxy", "-W", "-db", "-f", "/usr/local/etc/haproxy/haproxy.cfg"]')
    substitute(
        prometheus,
        "prometheus",
        "USER 65534",
        'CMD ["prometheus", "--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus"]',
        prepare="install -d -o 65534 prometheus",
    )
    substitute(grafana, "sleep cat curl", "USER 472", "STOPSIGNAL SIGKILL", 'CMD ["sleep", "infinity"]')
    shell(f"docker tag {grafana} {AGENT_IMAGE}")
    return [
        f"{haproxy} by Debian's HAProxy {shell('haproxy -v').split()[2]}",
        f"{prometheus} by Debian's Prometheus {shell('prometheus --version 2>&1').split()[2]}",
        f"{grafana} by curl and cat, which read its files and query its data source; Grafana itself is NOT TESTED",
        "the agent's image by curl",
    ]


def start(file: str) -> str:
    """Runs the command in the first line of a file, and returns the beginning of further commands for that file."""
    command = after_make((SOURCE / file).read_text().splitlines()[0].split(": ", 1)[1]).replace("…", AGENT_IMAGE)
    shell(f"{command} --detach")
    return command.removesuffix(" up --build")


def await_members(command: str, count: int) -> None:
    def are_ready() -> bool:
        members = json.loads(until_succeeds(f"{command} members -o json"))["members"]
        return [member["state"] for member in members] == ["ready"] * count

    until(f"{command} lists {count} ready members", are_ready)


def consumed(command: str, agent: str) -> int:
    return json.loads(shell(f"{command} peek {agent} -o json"))["consumed"]


def trial_cluster() -> None:
    """Three nodes count together, Prometheus scrapes them, and they find each other again after all were killed."""
    compose = start(CLUSTER)
    nodes = [f"CLAWD_ADDR=http://localhost:{port} clawd" for port in (8080, 8180, 8280)]

    def await_total(total: int) -> None:
        for container in shell(f"{compose} ps --quiet a b c").split():
            await_health(container)
        for node in nodes:
            await_members(node, 3)
            until(f"{node} has counted {total}", lambda node=node: consumed(node, "bot") == total)

    await_total(0)
    for node in nodes:
        shell(f"{node} consume bot --tokens 7")
    await_total(21)

    grafana = f"{compose} exec -T grafana"
    [source] = yaml.safe_load(shell(f"{grafana} cat /etc/grafana/provisioning/datasources/prometheus.yml"))["datasources"]
    query = f"{grafana} curl -sSf '{source['url']}/api/v1/query?query=up==1'"
    until("Prometheus scrapes three nodes", lambda: len(json.loads(until_succeeds(query))["data"]["result"]) == 3)
    assert json.loads(shell("curl -sSf http://localhost:9090/api/v1/rules"))["data"]["groups"], "Prometheus has no alerts"
    [dashboards] = yaml.safe_load(shell(f"{grafana} cat /etc/grafana/provisioning/dashboards/clawd.yml"))["providers"]
    assert json.loads(shell(f"{grafana} cat {dashboards['options']['path']}/clawd-overview.json"))["panels"]

    # Docker hands out addresses in the order of the starts, so the nodes come back at other addresses.
    shell(f"{compose} kill; for node in c b a; do {compose} start $node; done")
    await_total(21)


def sidecar() -> None:
    """An agent reaches the provider only through the sidecar, which counts its call."""
    shell(f"echo OPENAI_API_KEY={provider.KEY} >deploy/sidecar/.env")
    compose = start(SIDECAR)
    curl = f"{compose} exec -T agent curl -sSf --max-time 60"
    variables = "--variable %OPENAI_BASE_URL --variable %OPENAI_API_KEY --expand-oauth2-bearer '{{OPENAI_API_KEY}}'"
    assert shell(f"{curl} {variables} {provider.REQUEST} --expand-url '{{{{OPENAI_BASE_URL}}}}/chat/completions'") == provider.ANSWER
    until("the call is counted", lambda: consumed(f"{compose} exec -T clawd clawd", "support-bot") == 107)
    for address in (f"https://{INTERNET}", "http://clawd:8080/readyz", "http://clawd:8081"):
        shell(f"{curl} {address}", fails_with="Failed to connect")


def gateway() -> None:
    """People use the gateway through HAProxy, and an upgrade of both nodes fails none of their calls."""
    page = ("operate/gateway.md", "Compose")
    [recipe] = blocks(*page)
    shell(f"""
        echo 127.0.0.1 llm.example.com >>/etc/hosts
        mkdir deploy/gateway/secrets && cd deploy/gateway/secrets
        clawd ca init --dir /disk/company-ca && clawd ca issue tls --dir /disk/company-ca --for server --host llm.example.com
        echo {provider.KEY} | tee openai.key >anthropic.key
    """)
    shell(after_make(recipe))
    admin = f"cd deploy/gateway; {recipe.splitlines()[-1]};"
    await_members(f"{admin} clawd", 2)
    shell(f"{admin} test/people.sh import {SOURCE}/docs/operate/gateway.md")
    curl = "curl -sSf --max-time 60 --cacert /disk/company-ca/ca.crt"
    call = f"{curl} {provider.REQUEST} $OPENAI_BASE_URL/chat/completions --oauth2-bearer"
    until_succeeds(f"{curl} https://llm.example.com/readyz")
    shell(f"{admin} . keys/bob.env; {call} $(cat secrets/admin.key)", fails_with="403")
    # The script uses a key right after creating it, while a change of keys may take a second to reach the other node.
    [network] = inspect(shell(f"{admin} docker compose ps --quiet node-a").strip())["NetworkSettings"]["Networks"].values()
    shell(f"{admin} test/people.sh use https://{network['IPAddress']}:8088 secrets/tls.crt")

    upgraded = threading.Event()

    def keep_calling() -> int:
        calls = 0
        while not upgraded.wait(0.5):
            assert shell(f"{admin} . keys/bob.env; {call} $OPENAI_API_KEY") == provider.ANSWER
            calls += 1
        return calls

    upgrade, remove = re.findall(r"`(docker compose [^`]*)`", section(*page))
    nodes = f"{admin} docker compose ps --quiet node-a node-b"
    before = set(shell(nodes).split())
    shell("echo >>bin/clawd")  # Compose replaces a container only if its image has changed
    with concurrent.futures.ThreadPoolExecutor() as pool:
        calls = pool.submit(keep_calling)
        try:
            shell(f"{admin} {upgrade}; {upgrade.replace('node-a', 'node-b')}")
        finally:
            upgraded.set()
    assert calls.result() > 10 and not before & set(shell(nodes).split())
    await_members(f"{admin} clawd", 2)

    shell(f"{admin} {remove}")
    assert not shell("docker ps --all --quiet; docker volume ls --quiet")
