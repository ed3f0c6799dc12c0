"""Runs kubernetes.md and gateway.md of docs/operate as one story, under Pod Security restricted. run.sh starts it on a private machine."""

import json
import pathlib
import re
import shutil
import tarfile
from typing import Any

import cluster
import machine
import provider
import yaml
from machine import LOGS, SOURCE, shell, until, until_succeeds

GATEWAY_PAGE = SOURCE / "docs/operate/gateway.md"
passed = 0


def step(text: str) -> None:
    global passed
    passed += 1
    machine.say("helm-test", text)


def block(heading: str, language: str = "sh") -> str:
    [text] = machine.blocks("operate/gateway.md" if heading == "Helm" else "operate/kubernetes.md", heading, language)
    return text


def build_image() -> str:
    """Builds the image of values.yaml as the page says, without pushing it, and returns its name."""
    image = "{repository}:{tag}".format(**values["image"])
    machine.say("helm-test", f"SUBSTITUTED: {machine.substitute_debian()}")
    shell(machine.after_make(block("Install", "text")).split(" && docker push ")[0].replace("REGISTRY/clawd:TAG", image))
    return image


def follow(heading: str, fails_with: str = "", **changes: object) -> None:
    values.update(changes)
    pathlib.Path("values.yaml").write_text(json.dumps(values))
    shell(block(heading), fails_with)


def clawd(arguments: str, pod: int = 0) -> Any:
    return json.loads(shell(f"kubectl exec clawd-{pod} -- clawd {arguments} -o json"))


def pods() -> set[str]:
    return {pod["metadata"]["uid"] for pod in cluster.get("pods --selector app.kubernetes.io/name=clawd")["items"]}


def selected(resource: str) -> dict[str, str]:
    """Returns the names of the pods that an object selects, by their UID."""
    spec = cluster.get(resource)["spec"]
    selector = spec.get("selector") or spec["podSelector"]
    found = [pod["metadata"] for pod in cluster.get("pods")["items"]]
    return {pod["uid"]: pod["name"] for pod in found if selector.get("matchLabels", selector).items() <= pod["labels"].items()}


def edge_nodes() -> None:
    """Edge pods start without a restart of the full nodes, which count what they admit."""
    before = pods()
    follow("Upgrade", **yaml.safe_load(block("Edge nodes", "yaml")))
    # No metrics server runs, so the autoscaler only raises the deployment to its minimum.
    until("two ready edge pods", lambda: cluster.get("deployment/clawd-edge")["status"].get("readyReplicas") == 2)
    for resource in ("statefulset/clawd", "service/clawd-peers", "poddisruptionbudget/clawd", "networkpolicy/clawd"):
        assert selected(resource).keys() == before, f"{resource} selects other pods"
    edges = selected("service/clawd-edge")
    assert len(edges) == 2 and edges == selected("networkpolicy/clawd-edge")
    for name in edges.values():
        shell(f"kubectl exec {name} -- clawd consume bot-2 --tokens 100")
    until("the full nodes list the edge nodes", lambda: len(clawd("members").get("edges", [])) == 2)
    until("the consumption of the edge nodes", lambda: clawd("peek bot-2")["consumed"] == 200)
    del values["edge"]  # the next upgrade removes them


def edge_settings() -> None:
    """An edge node accepts its settings with a certificate, and although the full nodes have a sidecar."""
    rendered = shell(
        "helm template clawd deploy/helm/clawd --values deploy/sidecar/helm-values.yaml"
        " --set edge.enabled=true,secrets.authentication=certificates,gateways.redis=6379,gateways.envoy=8083"
    )
    edge = {item["kind"]: item for item in yaml.safe_load_all(rendered) if item and item["metadata"]["name"] == "clawd-edge"}
    assert [port["name"] for port in edge["Service"]["spec"]["ports"]] == ["http", "envoy", "redis"]
    assert {port["port"] for rule in edge["NetworkPolicy"]["spec"]["ingress"] for port in rule["ports"]} == {6379, 8080, 8083}
    config = edge["ConfigMap"]["data"]["clawd.yaml"]
    [secret] = [volume["secret"] for volume in edge["Deployment"]["spec"]["template"]["spec"]["volumes"] if volume["name"] == "secrets"]
    assert set(re.findall(r"/secrets/(\S+)", config)) == {item["path"] for item in secret["items"]}
    pathlib.Path("edge.yaml").write_text(re.sub(r"/(secrets|tls)/", "", config))
    shell("clawd ca issue edge && cp clawd-ca/ca.crt . && clawd config check --config edge.yaml")


def settled(nodes: int, policies: set[str]) -> None:
    """All nodes are members, and have these policies for patterns, and the consumption from before."""

    def agrees(pod: int) -> bool:
        states = [member["state"] for member in clawd("members", pod)["members"] if member["state"] != "left"]
        names = {policy["name"] for policy in clawd("policy list", pod)["policies"] if "match" in policy}
        seen = (states, names, clawd("peek bot-1", pod)["consumed"])
        (LOGS / "settled").write_text(f"clawd-{pod}: {seen}")
        return seen == (["ready"] * nodes, policies, 700)

    for pod in range(nodes):
        until(f"clawd-{pod} has {nodes} members, {policies} and the consumption", lambda pod=pod: agrees(pod))
    for pod in cluster.get("pods")["items"]:
        restarts = sum(container["restartCount"] for container in pod["status"].get("containerStatuses", []))
        assert not restarts, f"{pod['metadata']['name']} has crashed, or has failed its probes"


def await_pods() -> None:
    """Waits until a deleted pod is back."""
    until_succeeds("kubectl wait --for=condition=Ready pod/clawd-{0,1,2}")


def restore_a_pod() -> None:
    """Follows the runbook, after which the restored pod serves a strict budget like its peers."""
    [commands] = [text for text in machine.blocks("operate/backups.md", "Back up and restore") if text.startswith("kubectl")]
    clawd("policy set savings --match saver --capacity 3000 --window month --mode strict")
    until_succeeds("kubectl exec clawd-0 -- clawd consume saver --tokens 10")
    shell(commands)
    await_pods()
    for pod in range(3):
        until_succeeds(f"kubectl exec clawd-{pod} -- clawd consume saver --tokens 10")
    until("the restored pod has all consumption", lambda: clawd("peek saver")["consumed"] == 40)
    assert "(1)" in shell("kubectl exec clawd-0 -- clawd data prune")
    shell("kubectl exec clawd-0 -- clawd policy delete savings")


def drain() -> None:
    node = cluster.get("pod/clawd-0")["spec"]["nodeName"]
    shell(f"kubectl drain {node} --timeout 10m && kubectl uncordon {node}")
    await_pods()
    assert cluster.get("pod/clawd-0")["spec"]["nodeName"] != node


def add_gateway() -> None:
    shell(f"echo {provider.KEY} | tee openai.key >anthropic.key")
    follow("Helm", **yaml.safe_load(block("Helm", "yaml")))
    shell("kubectl rollout status statefulset clawd")
    [forward] = re.findall(r"`(kubectl port-forward [^`]*)`", machine.section("operate/gateway.md", "Helm"))
    machine.serve("port-forward", forward)
    variables = block("Helm").splitlines()[-1]
    until_succeeds(f"{variables}; clawd healthcheck")
    shell(f"{variables}; deploy/gateway/test/people.sh import {GATEWAY_PAGE}")


def use_gateway() -> None:
    """A person calls a model through the gateway's service, and the administrator's key does not."""
    address = cluster.get("service/clawd-gateway")["spec"]["clusterIP"]
    curl = f"curl -sSf --max-time 60 --cacert clawd-ca/ca.crt --connect-to llm.example.com::{address}:"
    until_succeeds(f"{curl} https://llm.example.com/readyz")
    call = f"{curl} {provider.REQUEST} https://llm.example.com/openai/v1/chat/completions --oauth2-bearer"
    assert shell(f". keys/bob.env; {call} $OPENAI_API_KEY") == provider.ANSWER
    shell(f"{call} $(cat admin.key)", fails_with="403")
    # Consecutive commands may reach different pods, and a new key takes a moment to reach them all.
    shell(f"deploy/gateway/test/people.sh use https://{cluster.get('pod/clawd-0')['status']['podIP']}:8088 gateway.crt")


def admit(template: dict[str, Any], fails_with: str = "") -> None:
    """Pod Security only warns about a controller, so this creates one of its pods."""
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "admitted"}, "spec": template["spec"]}
    shell("kubectl create --dry-run=server -f -", fails_with, json.dumps(pod))


def cycle() -> None:
    shell("kubectl label namespace default pod-security.kubernetes.io/enforce=restricted")
    cluster.create(
        "PersistentVolumeClaim", "backups", spec={"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
    )
    backups = pathlib.Path("/disk/volumes", until("a volume for backups", lambda: cluster.get("pvc/backups")["spec"].get("volumeName")))

    step("install")
    follow("Install")
    assert clawd("consume bot-1 --tokens 700")["allowed"]
    settled(3, {"bots"})

    step("a restored pod serves a strict budget")
    restore_a_pod()
    settled(3, {"bots"})

    step("a drained node's pods move with their data")
    drain()
    settled(3, {"bots"})

    step("add the gateway, and import people")
    add_gateway()
    use_gateway()

    step("a rolling upgrade keeps the data and the gateway")
    before = pods()
    follow(
        "Upgrade",
        backup={"to": "/backups", "interval": "5s"},
        extraVolumes=[{"name": "backups", "persistentVolumeClaim": {"claimName": "backups"}}],
        extraVolumeMounts=[{"name": "backups", "mountPath": "/backups"}],
    )
    shell("kubectl rollout status statefulset clawd")
    assert not before & pods()
    settled(3, {"bots"})
    use_gateway()

    step("more nodes and other policies restart no pod")
    before = pods()
    follow("Upgrade", replicas=4, policies=[{**values["policies"][0], "name": "renamed"}], apply={"prune": True})
    settled(4, {"renamed"})
    use_gateway()

    step("fewer nodes")
    follow("Upgrade", replicas=3)
    follow("Fewer nodes")
    settled(3, {"renamed"})

    step("edge nodes")
    edge_nodes()
    edge_settings()

    step("larger volumes")
    follow("Upgrade", "Larger volumes", storage={"size": "20Gi"})
    follow("Larger volumes")
    assert before == pods()

    step("backups, and a new cluster from one")
    follow("Backups")
    with tarfile.open("clawd.tar.gz") as archive:
        assert archive.getnames()
    earlier = set(backups.glob("*.tar.gz"))
    newest = max(until("a scheduled backup", lambda: set(backups.glob("*.tar.gz")) - earlier))
    follow("Remove")
    shell("kubectl wait --for=delete pod/clawd-{0,1,2} --timeout=5m")
    assert "clawd" not in shell("kubectl get services,statefulsets,networkpolicies,pvc -o name")
    del values["policies"]
    shell(
        "helm install clawd deploy/helm/clawd --values - --wait --timeout 10m",
        stdin=json.dumps({**values, "restore": {"from": f"/backups/{newest.name}"}}),
    )
    settled(3, {"renamed"})
    use_gateway()
    assert "added ada" in json.dumps(clawd("audit --limit 1000")), "the backup has lost the audit log"

    step("a dependency with the usual values")
    shutil.copytree(SOURCE / "deploy/helm/clawd", "shop/charts/clawd")
    parent = {
        "apiVersion": "v2",
        "name": "shop",
        "version": "1.0.0",
        "dependencies": [{"name": "clawd", "version": "*", "condition": "clawd.enabled"}],
    }
    pathlib.Path("shop/Chart.yaml").write_text(json.dumps(parent))
    usual = yaml.safe_load((SOURCE / "deploy/helm/test/usual-values.yaml").read_text())
    shell("kubectl create priorityclass important --value 1000 && kubectl create namespace shop")
    shell("helm install shop ./shop --namespace shop --values -", stdin=json.dumps({"clawd": usual}))
    template = cluster.get("-n shop statefulsets/shop-clawd")["spec"]["template"]
    assert all(
        template["spec"][field] == usual[field]
        for field in ("imagePullSecrets", "affinity", "priorityClassName", "topologySpreadConstraints")
    )
    assert (
        usual["podLabels"].items() <= template["metadata"]["labels"].items()
        and usual["podAnnotations"].items() <= template["metadata"]["annotations"].items()
    )
    assert cluster.get("-n shop services/shop-clawd")["spec"]["type"] == "LoadBalancer"
    assert cluster.get("-n shop services/shop-clawd-gateway")["spec"]["ports"][0]["port"] == 443
    assert template["spec"]["containers"][0]["lifecycle"]["preStop"]["sleep"]["seconds"] == 5
    assert (
        cluster.get("-n shop serviceaccounts/shop-clawd")["metadata"]["annotations"].items()
        >= usual["serviceAccount"]["annotations"].items()
    )

    template = cluster.get("-n shop deployments/shop-clawd-edge")["spec"]["template"]
    assert template["spec"]["tolerations"] == usual["tolerations"] and template["spec"]["nodeSelector"] == usual["edge"]["nodeSelector"]
    assert len(template["spec"]["containers"]) == 1
    assert "team" not in template["metadata"]["labels"], "the anti-affinity of the full nodes selects edge pods"

    step("an existing dependency keeps its name")
    shell(
        "helm install old ./shop --namespace shop --set clawd.insecure=true"
        " && helm upgrade old ./shop --namespace shop --set clawd.insecure=true,clawd.enabled=true"
    )
    assert {item["metadata"]["name"] for item in cluster.get("-n shop statefulsets")["items"]} == {
        "shop-clawd",
        "old",
    }

    step("the pod of the sidecar's example is admitted, and one without its restrictions is not")
    template = yaml.safe_load((SOURCE / "deploy/sidecar/kubernetes.yaml").read_text())["spec"]["template"]
    admit(template)
    del template["spec"]["securityContext"]
    admit(template, "violates PodSecurity")


values: dict[str, Any] = yaml.safe_load(block("Install", "yaml"))
try:
    machine.start_internet()
    cluster.start(build_image())
    cycle()
except Exception:
    shell(f"""
        for pod in $(kubectl get pods -o name); do kubectl logs $pod >{LOGS}/pod-${{pod#*/}} 2>&1 || true; done
        kubectl get events --sort-by lastTimestamp >{LOGS}/events 2>&1 || true
    """)
    machine.print_logs()
    raise
print(f"helm-test: {passed} passed, 0 failed")
