#!/usr/bin/env bash
# Installs the programs of Kubernetes, and runs cycle.py with them on a private machine. Needs root.
#   deploy/helm/test/run.sh HELM
set -euo pipefail

cd "$(dirname "$0")/../../.."
programs=("$1")
add() { # COMMAND PACKAGE VERSION
	local path
	path=$(tools/conda-tool.sh "$@")
	programs+=("$path")
}
add etcd etcd 3.4.16
add coredns coredns 1.8.4
add kubectl kubernetes-client 1.34.3
for name in kube-apiserver kube-controller-manager kube-scheduler; do add "$name" kubernetes-server 1.34.3; done
for name in kubelet kube-proxy; do add "$name" kubernetes-node 1.34.3; done
exec tools/with-docker.sh "${programs[@]}" -- python3 deploy/helm/test/cycle.py
