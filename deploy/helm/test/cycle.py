"""Runs the procedures of docs/operate/kubernetes.md under Pod Security restricted. run.sh calls it with a directory."""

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
import yaml

ROOT, WORK = pathlib.Path.cwd(), pathlib.Path(sys.argv[1])
PAGE = (ROOT / "docs/operate/kubernetes.md").read_text()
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


def settled(nodes: int, policies: set[str]) -> None:
    """All nodes are members, and have these policies and the consumption from before."""

    def agrees(pod: int) -> bool:
        states = [member["state"] for member in clawd("members", pod)["members"] if member["state"] != "left"]
        names = {policy["name"] for policy in clawd("policy list", pod)["policies"]}
        seen = (states, names, clawd("peek bot-1", pod)["consumed"])
        (WORK / "logs/settled").write_text(f"clawd-{pod}: {seen}")
        return seen == (["ready"] * nodes, policies, 700)

    for pod in range(nodes):
        cluster.until(f"clawd-{pod} has {nodes} members, {policies} and the consumption", lambda pod=pod: agrees(pod))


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

    step("a rolling upgrade keeps the data")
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

    step("more nodes and other policies restart no pod")
    before = pods()
    follow("Upgrade", replicas=4, policies=[{**values["policies"][0], "name": "renamed"}], apply={"prune": True})
    settled(4, {"renamed"})

    step("fewer nodes")
    follow("Upgrade", replicas=3)
    follow("Fewer nodes")
    settled(3, {"renamed"})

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
    shell(
        "helm uninstall clawd --wait --cascade foreground && kubectl delete pvc data-clawd-{0,1,2}"
        " && kubectl wait --for=delete pod/clawd-{0,1,2} --timeout=5m"
    )
    del values["policies"]
    shell(
        "helm install clawd deploy/helm/clawd --values - --wait --timeout 10m",
        stdin={**values, "restore": {"from": f"/backups/{newest.name}"}},
    )
    settled(3, {"renamed"})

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
    assert (
        cluster.api("GET", "/api/v1/namespaces/shop/serviceaccounts/shop-clawd")["metadata"]["annotations"].items()
        >= usual["serviceAccount"]["annotations"].items()
    )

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
