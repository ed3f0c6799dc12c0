"""Runs kubernetes.md and gateway.md of docs/operate as one story, under Pod Security restricted. run.sh calls it with a directory."""

import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tarfile
import time
from typing import Any

import cluster
import provider
import yaml

ROOT, WORK = pathlib.Path.cwd(), pathlib.Path(sys.argv[1])
GATEWAY_PAGE = ROOT / "docs/operate/gateway.md"
PAGE = (ROOT / "docs/operate/kubernetes.md").read_text() + GATEWAY_PAGE.read_text()
STARTED = time.monotonic()
# The API server cannot reach this kubelet, so kubectl exec enters the container directly.
EXEC = f'kubectl() {{ if [ "$1" = exec ]; then sh "{WORK}/exec-$2" "${{@:5}}"; else command kubectl "$@"; fi; }}\n'
passed = 0


def step(text: str) -> None:
    global passed
    passed += 1
    print(f"helm-test: {time.monotonic() - STARTED:3.0f} s: {text}", file=sys.stderr, flush=True)


def shell(script: str, fails_with: str = "", stdin: object = None) -> str:
    done = subprocess.run(
        ["bash", "-euo", "pipefail", "-c", EXEC + script], input=json.dumps(stdin), capture_output=True, text=True, timeout=900
    )
    assert bool(done.returncode) == bool(fails_with) and fails_with in done.stderr, f"{script}\n{done.stdout}{done.stderr}"
    return done.stdout


def block(heading: str, language: str = "sh") -> str:
    [text] = re.findall(rf"```{language}\n(.*?)```", PAGE.split(f"\n## {heading}\n")[1].split("\n## ")[0], re.DOTALL)
    return text


def follow(heading: str, fails_with: str = "", **changes: object) -> None:
    values.update(changes)
    pathlib.Path("values.yaml").write_text(json.dumps(values))
    shell(block(heading), fails_with)


def clawd(arguments: str, pod: int = 0) -> Any:
    return json.loads(shell(f"kubectl exec clawd-{pod} -- clawd {arguments} -o json"))


def pods() -> set[str]:
    return {pod["metadata"]["uid"] for pod in cluster.api("GET", cluster.PODS + "?labelSelector=app.kubernetes.io/name%3Dclawd")["items"]}


def selected(group: str, resource: str) -> dict[str, str]:
    """Returns the names of the pods that an object selects, by their UID."""
    spec = cluster.api("GET", f"/{group}/namespaces/default/{resource}")["spec"]
    selector = spec.get("selector") or spec["podSelector"]
    found = [pod["metadata"] for pod in cluster.api("GET", cluster.PODS)["items"]]
    return {pod["uid"]: pod["name"] for pod in found if selector.get("matchLabels", selector).items() <= pod["labels"].items()}


def edge_nodes() -> None:
    """Edge pods start without a restart of the full nodes, which count what they admit."""
    before = pods()
    follow("Upgrade", **yaml.safe_load(block("Edge nodes", "yaml")))
    # No metrics server runs, so the autoscaler only raises the deployment to its minimum.
    path = "/apis/apps/v1/namespaces/default/deployments/clawd-edge"
    cluster.until("two ready edge pods", lambda: cluster.api("GET", path)["status"].get("readyReplicas") == 2)
    for group, resource in (
        ("apis/apps/v1", "statefulsets/clawd"),
        ("api/v1", "services/clawd-peers"),
        ("apis/policy/v1", "poddisruptionbudgets/clawd"),
        ("apis/networking.k8s.io/v1", "networkpolicies/clawd"),
    ):
        assert selected(group, resource).keys() == before, f"{resource} selects other pods"
    edges = selected("api/v1", "services/clawd-edge")
    assert len(edges) == 2 and edges == selected("apis/networking.k8s.io/v1", "networkpolicies/clawd-edge")
    for name in edges.values():
        shell(f"kubectl exec {name} -- clawd consume bot-2 --tokens 100")
    cluster.until("the full nodes list the edge nodes", lambda: len(clawd("members").get("edges", [])) == 2)
    cluster.until("the consumption of the edge nodes", lambda: clawd("peek bot-2")["consumed"] == 200)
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
        (WORK / "logs/settled").write_text(f"clawd-{pod}: {seen}")
        return seen == (["ready"] * nodes, policies, 700)

    for pod in range(nodes):
        cluster.until(f"clawd-{pod} has {nodes} members, {policies} and the consumption", lambda pod=pod: agrees(pod))


def address_of(service: str) -> str:
    """Returns the first pod of a service with its port, in place of a load balancer or a forwarded port."""
    pod = cluster.api("GET", f"{cluster.PODS}/{min(selected('api/v1', f'services/{service}').values())}")
    port = cluster.api("GET", f"/api/v1/namespaces/default/services/{service}")["spec"]["ports"][0]["targetPort"]
    named = {one["name"]: one["containerPort"] for one in pod["spec"]["containers"][0]["ports"]}
    return f"{pod['status']['podIP']}:{named.get(port, port)}"


def add_gateway() -> None:
    shell(f"echo {provider.KEY} | tee openai.key >anthropic.key")
    added = yaml.safe_load(block("Helm", "yaml"))
    added["gateway"]["providers"] = [f"openai={provider.start(cluster.HOST)}"]
    follow("Helm", **added)
    shell("kubectl rollout status statefulset clawd")
    variables = block("Helm").splitlines()[-1].replace("127.0.0.1:8080", address_of("clawd"))
    shell(f"{variables}; deploy/gateway/test/people.sh import {GATEWAY_PAGE}")


def use_gateway() -> None:
    """A person calls a model under the gateway's name, and the administrator's key does not."""
    address = address_of("clawd-gateway")
    call = (
        f"curl -sSf --cacert clawd-ca/ca.crt --connect-to llm.example.com:443:{address} https://llm.example.com/openai/v1/chat/completions"
        """ --json '{"model": "gpt-5", "max_tokens": 100, "messages": []}' --oauth2-bearer"""
    )
    assert shell(f". keys/bob.env; {call} $OPENAI_API_KEY") == provider.ANSWER
    shell(f"{call} $(cat admin.key)", fails_with="403")
    shell(f"deploy/gateway/test/people.sh use https://{address} gateway.crt")


def admit(template: dict[str, Any], fails_with: str = "") -> None:
    """Pod Security only warns about a controller, so this creates one of its pods."""
    shell(
        "kubectl create --dry-run=server -f -",
        fails_with,
        {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "admitted"}, "spec": template["spec"]},
    )


def cycle() -> None:
    shell("kubectl label namespace default pod-security.kubernetes.io/enforce=restricted")
    default = {"name": "standard", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
    cluster.api(
        "POST", "/apis/storage.k8s.io/v1/storageclasses", {"metadata": default, "provisioner": "test", "allowVolumeExpansion": True}
    )
    shared = {"metadata": {"name": "backups"}, "spec": {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}}
    backups = WORK / cluster.api("POST", "/api/v1/namespaces/default/persistentvolumeclaims", shared)["metadata"]["uid"]

    step("install")
    follow("Install")
    assert clawd("consume bot-1 --tokens 700")["allowed"]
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
    newest = max(cluster.until("a scheduled backup", lambda: set(backups.glob("*.tar.gz")) - earlier))
    follow("Remove")
    shell("kubectl wait --for=delete pod/clawd-{0,1,2} --timeout=5m")
    assert "clawd" not in shell("kubectl get services,statefulsets,networkpolicies,pvc -o name")
    del values["policies"]
    shell(
        "helm install clawd deploy/helm/clawd --values - --wait --timeout 10m",
        stdin={**values, "restore": {"from": f"/backups/{newest.name}"}},
    )
    settled(3, {"renamed"})
    use_gateway()
    assert "added ada" in json.dumps(clawd("audit --limit 1000")), "the backup has lost the audit log"

    step("a dependency with the usual values")
    shutil.copytree(ROOT / "deploy/helm/clawd", "shop/charts/clawd")
    parent = {
        "apiVersion": "v2",
        "name": "shop",
        "version": "1.0.0",
        "dependencies": [{"name": "clawd", "version": "*", "condition": "clawd.enabled"}],
    }
    pathlib.Path("shop/Chart.yaml").write_text(json.dumps(parent))
    usual = yaml.safe_load((ROOT / "deploy/helm/test/usual-values.yaml").read_text())
    shell("kubectl create priorityclass important --value 1000 && kubectl create namespace shop")
    shell("helm install shop ./shop --namespace shop --values -", stdin={"clawd": usual})
    template = cluster.api("GET", "/apis/apps/v1/namespaces/shop/statefulsets/shop-clawd")["spec"]["template"]
    assert all(
        template["spec"][field] == usual[field]
        for field in ("imagePullSecrets", "affinity", "priorityClassName", "topologySpreadConstraints")
    )
    assert (
        usual["podLabels"].items() <= template["metadata"]["labels"].items()
        and usual["podAnnotations"].items() <= template["metadata"]["annotations"].items()
    )
    assert cluster.api("GET", "/api/v1/namespaces/shop/services/shop-clawd")["spec"]["type"] == "LoadBalancer"
    assert cluster.api("GET", "/api/v1/namespaces/shop/services/shop-clawd-gateway")["spec"]["ports"][0]["port"] == 443
    assert template["spec"]["containers"][0]["lifecycle"]["preStop"]["sleep"]["seconds"] == 5
    assert (
        cluster.api("GET", "/api/v1/namespaces/shop/serviceaccounts/shop-clawd")["metadata"]["annotations"].items()
        >= usual["serviceAccount"]["annotations"].items()
    )

    template = cluster.api("GET", "/apis/apps/v1/namespaces/shop/deployments/shop-clawd-edge")["spec"]["template"]
    assert template["spec"]["tolerations"] == usual["tolerations"] and template["spec"]["nodeSelector"] == usual["edge"]["nodeSelector"]
    assert len(template["spec"]["containers"]) == 1
    assert "team" not in template["metadata"]["labels"], "the anti-affinity of the full nodes selects edge pods"

    step("an existing dependency keeps its name")
    shell(
        "helm install old ./shop --namespace shop --set clawd.insecure=true"
        " && helm upgrade old ./shop --namespace shop --set clawd.insecure=true,clawd.enabled=true"
    )
    assert {item["metadata"]["name"] for item in cluster.api("GET", "/apis/apps/v1/namespaces/shop/statefulsets")["items"]} == {
        "shop-clawd",
        "old",
    }

    step("the pod of the sidecar's example is admitted, and one without its restrictions is not")
    template = yaml.safe_load((ROOT / "deploy/sidecar/kubernetes.yaml").read_text())["spec"]["template"]
    admit(template)
    del template["spec"]["securityContext"]
    admit(template, "violates PodSecurity")


values: dict[str, Any] = yaml.safe_load(block("Install", "yaml"))
try:
    cluster.start(WORK)
    os.chdir(WORK)
    pathlib.Path("deploy").symlink_to(ROOT / "deploy")
    cycle()
except BaseException:
    for log in sorted(WORK.glob("logs/*")):
        print(f"--- {log.name}", *(line[:400] for line in log.read_text().splitlines()[-12:]), sep="\n", file=sys.stderr)
    raise
print(f"helm-test: {passed} passed, 0 failed")
