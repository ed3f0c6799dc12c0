"""Kubernetes with two real kubelets, on the machine of tools/with-docker.sh."""

import json
import os
import pathlib
from typing import Any

from machine import ADDRESS, INTERNET, SOURCE, say, serve, shell, substitute, until, until_succeeds

HOME = pathlib.Path("/run/kubernetes")


def get(what: str) -> Any:
    return json.loads(shell(f"kubectl get {what} -o json"))


def create(kind: str, name: str, version: str = "v1", **fields: object) -> None:
    shell("kubectl create -f -", stdin=json.dumps({"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}))


def start(image: str) -> None:
    """Starts the cluster. Its nodes have this image of the Docker engine, so they need no registry."""
    substitute("pause", "sleep", 'ENTRYPOINT ["/usr/bin/sleep", "infinity"]')
    say("helm-test", "SUBSTITUTED: the image that holds a pod's namespaces by sleep")
    # The engine's firewall would drop the traffic between the nodes.
    shell(f"docker save --output /disk/images.tar pause {image}; iptables --policy FORWARD ACCEPT; ln -s null /dev/kmsg")
    config = os.environ["KUBECONFIG"] = "/disk/kubeconfig"
    shell(f"""
        mkdir {HOME} && cd {HOME}
        echo test,test,test,system:masters >tokens
        openssl ecparam -name prime256v1 -genkey -noout -out accounts.key
        kubectl config set-cluster test --server https://{ADDRESS}:6443 --insecure-skip-tls-verify
        kubectl config set-credentials test --token test
        kubectl config set-context test --cluster test --user test
        kubectl config use-context test
        printf '%s\\n' '. {{' 'kubernetes cluster.local {{' 'kubeconfig {config}' '}}' 'forward . {INTERNET}' '}}' >Corefile
    """)
    serve("etcd", f"etcd --data-dir={HOME}/etcd")
    serve(
        "kube-apiserver",
        f"kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address={ADDRESS} --cert-dir={HOME}"
        f" --token-auth-file={HOME}/tokens --service-cluster-ip-range=10.96.0.0/24 --kubelet-preferred-address-types=InternalIP"
        f" --service-account-key-file={HOME}/accounts.key --service-account-signing-key-file={HOME}/accounts.key"
        " --service-account-issuer=https://kubernetes.default.svc",
    )
    until_succeeds("kubectl get --raw /readyz")
    for name in ("kube-controller-manager", "kube-scheduler"):
        serve(name, f"{name} --kubeconfig={config} --leader-elect=false --secure-port=0")
    serve("coredns", f"coredns -conf {HOME}/Corefile")
    for number in (1, 2):
        serve(f"node{number}", f"unshare --net --mount --uts {SOURCE}/deploy/helm/test/node.sh {number} {ADDRESS}")
    until("two nodes have registered", lambda: len(get("nodes")["items"]) == 2)
    shell("kubectl wait nodes --all --for=condition=Ready --timeout=5m")
    shell("ip route add 10.96.0.0/24 via 10.9.1.2")  # the machine reaches the services through a node
    until_succeeds("kubectl get serviceaccount default")
    create_volumes()


def create_volumes() -> None:
    """Creates the volumes of the default storage class. Either node can mount each of them, like a disk in a cloud."""
    create("StorageClass", "standard", "storage.k8s.io/v1", provisioner="kubernetes.io/no-provisioner", allowVolumeExpansion=True)
    shell("kubectl annotate storageclass standard storageclass.kubernetes.io/is-default-class=true")
    any_node = {"required": {"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}]}}
    spec = {"storageClassName": "standard", "capacity": {"storage": "20Gi"}, "accessModes": ["ReadWriteOnce", "ReadWriteMany"]}
    for number in range(12):
        os.makedirs(path := f"/disk/volumes/volume{number}")
        create("PersistentVolume", f"volume{number}", spec={**spec, "local": {"path": path}, "nodeAffinity": any_node})
