"""What each platform gives a gateway node, as the platform's own tool renders it."""

import dataclasses
import json
import os
import pathlib
import re
import shutil
import stat
import subprocess

import yaml


@dataclasses.dataclass
class Platform:
    config: dict
    env: dict
    port: int
    grace: float  # seconds from SIGTERM to SIGKILL
    notice: float = 0  # seconds for which the platform has sent no new connections before SIGTERM; 0: HAProxy must find out


def output(*command, **options):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, **options).stdout


def grace_of_unit():
    return 60 * int(re.search(r"TimeoutStopSec=(\d+)min", pathlib.Path("deploy/systemd/clawd.service").read_text())[1])


def helm(url):
    values = f"secrets.name=s,tls.secretName=t,gateway.url={url},edge.enabled=true"
    text = output(os.environ["HELM"], "template", "llm", "deploy/helm/clawd", "--set", values)
    objects = {(o["kind"], o["metadata"]["name"]): o for o in yaml.safe_load_all(text) if o}
    pod = objects["StatefulSet", "llm"]["spec"]["template"]["spec"]
    (port,) = objects["Service", "llm-gateway"]["spec"]["ports"]
    assert port["port"] == 443
    assert "gateway" not in yaml.safe_load(objects["ConfigMap", "llm-edge"]["data"]["clawd.yaml"])
    notice = pod["containers"][0]["lifecycle"]["preStop"]["sleep"]["seconds"]
    config = yaml.safe_load(objects["ConfigMap", "llm"]["data"]["clawd.yaml"])
    return Platform(config, {}, port["targetPort"], pod["terminationGracePeriodSeconds"] - notice, notice)


def terraform(url):
    module = shutil.copytree("terraform/modules/user-data", pathlib.Path.home() / "user-data")
    inputs = {
        "name": "llm",
        "group": "llm",
        "package_url": "https://packages.example.com/clawd.rpm",
        "package_sha256": "0" * 64,
        "secrets": dict.fromkeys(["gossip.key", "admin.key", "peer.secret", "server.crt", "server.key"], "/secret"),
        "gateway": {"url": url, "port": 8088, "providers": {"openai": "/secret"}},
    }
    (module / "test.auto.tfvars.json").write_text(json.dumps(inputs))
    output(os.environ["TERRAFORM"], "apply", "-auto-approve", cwd=module)
    config = json.loads(output(os.environ["TERRAFORM"], "output", "-json", "config", cwd=module))
    return Platform(config, {}, 8088, grace_of_unit(), notice=5)  # AWS gives two minutes


def compose(url):
    """Follows the page. There is no engine, so Compose prints what it would start."""
    home = pathlib.Path.home()
    secrets = shutil.copytree("deploy/gateway", home / "deploy/gateway", ignore=shutil.ignore_patterns("secrets")) / "secrets"
    secrets.mkdir()
    section = pathlib.Path("docs/operate/gateway.md").read_text().split("## Compose")[1]
    introduction, commands, _ = re.split(r"```(?:sh)?", section, maxsplit=2)
    for name in re.findall(r"`(\w+\.\w+)`", introduction):
        (secrets / name).touch()
    script = 'make() { :; }; docker() { "$COMPOSE" config >~/compose.yaml; }' + commands.replace("https://llm.example.com", url)
    output("bash", "-ec", script, cwd=home)
    project = yaml.safe_load((home / "compose.yaml").read_text())
    for secret in project["secrets"].values():
        assert os.stat(secret["file"]).st_mode & stat.S_IROTH, "the user of the container cannot read a secret"
    node = project["services"]["node-a"]
    assert node["environment"]["CLAWD_SIDECAR_MEMBERS_ONLY"] == "true"
    return Platform({}, node["environment"], 8088, 60 * int(node["stop_grace_period"].split("m")[0]))


def systemd(url):
    text = pathlib.Path("deploy/systemd/gateway.conf").read_text().replace("https://llm.example.com", url)
    config = yaml.safe_load(pathlib.Path("deploy/package/clawd.yaml").read_text())
    # What an administrator adds for any cluster.
    config.update(http_addr="0.0.0.0:8080", peer_addr="0.0.0.0:8081", gossip_addr="0.0.0.0:7946")
    config.update(gossip_key_file="/etc/clawd/pki/gossip.key", peer_secret_file="/etc/clawd/pki/peer.secret")
    return Platform(config, dict(re.findall(r"(?m)^Environment=(\w+)=(.*)", text)), 443, grace_of_unit())
