#!/usr/bin/env bash
# Installs the tools, and runs cycle.py in namespaces of its own: it reaches no other network, and all its processes and mounts end with it. Needs root.
#   deploy/helm/test/run.sh HELM
set -euo pipefail

cd "$(dirname "$0")/../../.."
tools/need.sh ip=iproute2 unshare=util-linux openssl=openssl curl=curl
/usr/bin/python3 -c 'import yaml' 2>/dev/null || tools/need.sh python3-yaml=python3-yaml
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/bin" "$work/memory"
link() { # COMMAND PACKAGE VERSION
	local path
	path=$(tools/conda-tool.sh "$@")
	ln -s "$path" "$work/bin/$1"
}
link etcd etcd 3.4.16
for name in kube-apiserver kube-controller-manager; do link "$name" kubernetes-server 1.34.3; done
link kubectl kubernetes-client 1.34.3
ln -s "$1" "$work/bin/helm"
cp bin/clawd "$work/bin/"

unshare --net --mount --pid --fork --kill-child --mount-proc env -i PATH="$work/bin:/usr/sbin:/usr/bin:/sbin:/bin" HOME="$work" \
	/usr/bin/python3 -B deploy/helm/test/cycle.py "$work/memory"
