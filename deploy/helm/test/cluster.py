"""Kubernetes without an engine: the real API server and controllers, and a kubelet that runs clawd in namespaces."""

import base64
import dataclasses
import itertools
import json
import os
import pathlib
import re
import shlex
import shutil
import ssl
import subprocess
import threading
import time
import traceback
import urllib.request
from collections.abc import Callable
from typing import Any

HOST = "10.9.0.1"
PODS = "/api/v1/namespaces/default/pods"
UNVERIFIED = ssl._create_unverified_context()  # as a kubelet probes


def run(command: str) -> None:
    subprocess.run(shlex.split(command), check=True)


def until(what: str, done: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + 300
    while not (result := done()):
        assert time.monotonic() < deadline, f"not within 300 s: {what}"
        time.sleep(0.3)
    return result


def api(method: str, path: str, body: object = None) -> Any:
    kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(
        f"https://127.0.0.1:6443{path}", data, {"Authorization": "Bearer test", "Content-Type": kind}, method=method
    )
    with urllib.request.urlopen(request, context=UNVERIFIED, timeout=120) as answer:
        return json.load(answer)


def answers(url: str) -> bool:
    try:
        urllib.request.urlopen(
            urllib.request.Request(url, headers={"Authorization": "Bearer test"} if ":6443" in url else {}), context=UNVERIFIED, timeout=30
        ).close()
    except OSError:
        return False
    return True


def start(work: pathlib.Path) -> "Kubelet":
    for directory in (work, "/run"):
        run(f"mount -t tmpfs tmpfs {directory}")
    for command in ("link set lo up", "link add pods type bridge", f"address add {HOST}/16 dev pods", "link set pods up"):
        run(f"ip {command}")
    (work / "logs").mkdir()
    (work / "tokens").write_text("test,test,test,system:masters\n")
    run(f"openssl ecparam -name prime256v1 -genkey -noout -out {work}/accounts.key")
    os.environ["KUBECONFIG"] = f"{work}/kubeconfig"
    config = {
        "current-context": "test",
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "clusters": [{"name": "test", "cluster": {"server": "https://127.0.0.1:6443", "insecure-skip-tls-verify": True}}],
        "users": [{"name": "test", "user": {"token": "test"}}],
    }
    (work / "kubeconfig").write_text(json.dumps(config))
    (work / "kubeconfig").chmod(0o600)

    def serve(command: str) -> None:
        with (work / "logs" / command.split()[0]).open("w") as log:
            subprocess.Popen(command.split(), stdout=log, stderr=log)

    serve(f"etcd --data-dir={work}/etcd")
    until("etcd starts", lambda: answers("http://127.0.0.1:2379/health"))
    serve(
        f"kube-apiserver --etcd-servers=http://127.0.0.1:2379 --bind-address=127.0.0.1 --advertise-address={HOST}"
        f" --cert-dir={work}/certificates"
        f" --token-auth-file={work}/tokens --service-cluster-ip-range=10.10.0.0/24 --service-account-issuer=https://kubernetes.default.svc"
        f" --service-account-key-file={work}/accounts.key --service-account-signing-key-file={work}/accounts.key"
    )
    until("the API server starts", lambda: answers("https://127.0.0.1:6443/readyz"))
    serve(
        f"kube-controller-manager --kubeconfig={work}/kubeconfig --leader-elect=false --secure-port=0"
        " --horizontal-pod-autoscaler-sync-period=3s"
        " --controllers=statefulset,deployment,replicaset,horizontalpodautoscaling,job,garbagecollector,serviceaccount"
        ",pvc-protection,disruption"
    )
    until("the controllers start", lambda: api("GET", "/api/v1/namespaces/default/serviceaccounts")["items"])
    return Kubelet(work)


@dataclasses.dataclass
class Container:
    root: pathlib.Path
    address: str
    command: list[str]  # runs clawd in the container
    process: subprocess.Popen[bytes]
    status: dict[str, Any] = dataclasses.field(default_factory=dict)
    stopping: bool = False


class Kubelet:
    """Runs the first container of each pod in the namespace default. It never restarts one, so that a crash fails the test."""

    def __init__(self, work: pathlib.Path) -> None:
        self.work = work
        self.containers: dict[str, Container] = {}  # by the UID of the pod
        self.numbers = itertools.count(2)
        shutil.copy(str(shutil.which("clawd")), work / "image")
        threading.Thread(target=self.loop, daemon=True).start()

    def loop(self) -> None:
        while True:
            try:
                self.bind_claims()
                pods = api("GET", PODS)["items"]
                for pod in pods:
                    self.sync(pod)
                self.resolve([pod for pod in pods if pod["metadata"]["uid"] in self.containers])
            except OSError:  # an object has changed meanwhile
                with (self.work / "logs/kubelet").open("a") as log:
                    traceback.print_exc(file=log)
            time.sleep(0.5)

    def bind_claims(self) -> None:
        path = "/api/v1/namespaces/default/persistentvolumeclaims"
        for claim in api("GET", path)["items"]:
            if claim["status"]["phase"] != "Bound":
                api(
                    "PATCH",
                    f"{path}/{claim['metadata']['name']}/status",
                    {"status": {"phase": "Bound", "capacity": claim["spec"]["resources"]["requests"]}},
                )

    def sync(self, pod: dict[str, Any]) -> None:
        meta = pod["metadata"]
        path, container = f"{PODS}/{meta['name']}", self.containers.get(meta["uid"])
        if "deletionTimestamp" in meta:
            if container and not container.stopping:
                container.stopping = True
                container.process.terminate()
            if not container or container.process.poll() is not None:
                api("DELETE", path, {"gracePeriodSeconds": 0, "preconditions": {"uid": meta["uid"]}})
            return
        if "nodeName" not in pod["spec"]:
            api("POST", f"{path}/binding", {"metadata": {"name": meta["name"]}, "target": {"name": "machine"}})
        container = self.containers[meta["uid"]] = container or self.create(pod)

        spec, code = pod["spec"]["containers"][0], container.process.poll()
        ready = code is None
        if ready and (probe := spec.get("readinessProbe", {}).get("httpGet")):
            [port] = [port["containerPort"] for port in spec["ports"] if port["name"] == probe["port"]]
            ready = answers(f"{probe['scheme'].lower()}://{container.address}:{port}{probe['path']}")
        finished = code is not None and pod["spec"]["restartPolicy"] == "Never"
        phase = ("Failed" if code else "Succeeded") if finished else "Running"
        status = {"phase": phase, "podIP": container.address, "conditions": [{"type": "Ready", "status": str(ready)}]}
        if status != container.status:
            api("PATCH", f"{path}/status", {"status": status})
            container.status = status

    def resolve(self, pods: list[dict[str, Any]]) -> None:
        """Writes the services into /etc/hosts of each pod. A service without a ready pod refuses connections."""
        lines = []
        for service in api("GET", "/api/v1/namespaces/default/services")["items"]:
            spec = service["spec"]
            selected = [
                self.containers[pod["metadata"]["uid"]]
                for pod in pods
                if spec.get("selector", {"": ""}).items() <= pod["metadata"]["labels"].items()
            ]
            if not spec.get("publishNotReadyAddresses"):
                selected = [c for c in selected if not c.stopping and c.status.get("conditions") == [{"type": "Ready", "status": "True"}]]
            lines += [f"{address} {service['metadata']['name']}\n" for address in [c.address for c in selected] or [HOST]]
        for pod in pods:
            hosts = self.containers[pod["metadata"]["uid"]].root / "etc/hosts"
            hosts.with_suffix(".new").write_text("".join(lines))
            hosts.with_suffix(".new").replace(hosts)

    def create(self, pod: dict[str, Any]) -> Container:
        name, number = pod["metadata"]["name"], next(self.numbers)
        spec, user = pod["spec"]["containers"][0], pod["spec"]["securityContext"]
        root, address, inside = self.work / f"pod{number}", f"10.9.0.{number}", f"ip -netns pod{number}"
        for directory in ("etc", "proc"):
            (root / directory).mkdir(parents=True)
        os.link(self.work / "image", root / "clawd")
        run(f"mount -t proc proc {root}/proc")
        volumes = {volume["name"]: volume for volume in pod["spec"]["volumes"]}
        for mount in spec["volumeMounts"]:
            self.mount(volumes[mount["name"]], root / mount["mountPath"].lstrip("/"), user["fsGroup"])
        run(f"ip netns add pod{number}")
        run(f"ip link add pod{number} up master pods type veth peer name eth0 netns pod{number}")
        for command in ("link set lo up", f"address add {address}/16 dev eth0", "link set eth0 up"):
            run(f"{inside} {command}")

        environment = {"CLAWD_DATA_DIR": "/data", "AWS_EC2_METADATA_DISABLED": "true"}
        for entry in spec["env"]:
            field = entry.get("valueFrom", {}).get("fieldRef", {}).get("fieldPath")
            text = {"metadata.name": name, "status.podIP": address}[field] if field else entry["value"]
            environment[entry["name"]] = re.sub(r"\$\((\w+)\)", lambda found: environment[found[1]], text)
        command = ["nsenter", f"--net=/run/netns/pod{number}", "env", "-i", *(f"{key}={value}" for key, value in environment.items())]
        command += [str(shutil.which("chroot")), f"--userspec={user['runAsUser']}:{user['runAsGroup']}", str(root), "/clawd"]
        (self.work / f"exec-{name}").write_text(f'exec {shlex.join(command)} "$@"\n')
        with (self.work / "logs" / name).open("a") as log:
            return Container(root, address, command, subprocess.Popen([*command, *spec["args"]], stdout=log, stderr=log))

    def mount(self, volume: dict[str, Any], target: pathlib.Path, group: int) -> None:
        target.mkdir(parents=True)
        if claim := volume.get("persistentVolumeClaim"):
            disk = self.work / api("GET", f"/api/v1/namespaces/default/persistentvolumeclaims/{claim['claimName']}")["metadata"]["uid"]
            disk.mkdir(exist_ok=True)
            os.chown(disk, 0, group)
            disk.chmod(0o2775)
            run(f"mount --bind {disk} {target}")
            return
        if source := volume.get("secret"):
            data = {
                key: base64.b64decode(text)
                for key, text in api("GET", f"/api/v1/namespaces/default/secrets/{source['secretName']}")["data"].items()
            }
        else:
            source = volume["configMap"]
            data = {
                key: text.encode() for key, text in api("GET", f"/api/v1/namespaces/default/configmaps/{source['name']}")["data"].items()
            }
        for item in source.get("items", [{"key": key, "path": key} for key in data]):
            (target / item["path"]).write_bytes(data[item["key"]])
            os.chown(target / item["path"], 0, group)
            (target / item["path"]).chmod(source["defaultMode"])
