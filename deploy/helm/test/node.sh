#!/usr/bin/env bash
# Runs containerd, a kubelet and kube-proxy as a node of Kubernetes. cluster.py starts it with a new network, mounts and host name.
#   node.sh NUMBER ADDRESS_OF_DNS
set -euo pipefail

number=$1 dns=$2 name=node$1
hostname "$name"
on_machine() { nsenter --target 1 --net "$@"; }
ip link add eth0 up type veth peer name "$name" netns 1
ip link set lo up
ip address add "10.9.$number.2/24" dev eth0
on_machine ip link set "$name" up
on_machine ip address add "10.9.$number.1/24" dev "$name"
on_machine ip route add "10.244.$number.0/24" via "10.9.$number.2"
ip route add default via "10.9.$number.1"

mkdir -p "/disk/$name"/{lib,log}
mount --bind "/disk/$name/lib" /var/lib
mount --bind "/disk/$name/log" /var/log
for directory in /run /etc/cni/net.d; do mount --mkdir -t tmpfs tmpfs "$directory"; done
# A kubelet insists on these settings, which belong to the whole kernel and are read-only here. It reads them from files of this node.
for setting in vm/{overcommit_memory=1,panic_on_oom=0} kernel/{panic=10,panic_on_oops=1,keys/root_max{keys=1000000,bytes=25000000}}; do
	file=$(mktemp -p /run)
	echo "${setting#*=}" >"$file"
	mount --bind "$file" "/proc/sys/${setting%=*}"
done
mount --make-rshared /
# A kubelet ends the pods that it does not know, so each node has its own control group.
for top in $(findmnt -n -o TARGET -t cgroup,cgroup2); do mkdir -p "$top/$name"; done

cat >/etc/cni/net.d/pods.conflist <<JSON
{"cniVersion": "1.0.0", "name": "pods", "plugins": [
  {"type": "ptp", "ipam": {"type": "host-local", "subnet": "10.244.$number.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}
JSON
cat >/run/containerd.toml <<TOML
version = 2
[plugins."io.containerd.grpc.v1.cri"]
cni.bin_dir = "/usr/lib/cni"
sandbox_image = "pause:latest"
disable_apparmor = true
disable_hugetlb_controller = true
restrict_oom_score_adj = true
TOML
cat >/run/kubelet.yaml <<YAML
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupRoot: /$name
clusterDNS: [$dns]
clusterDomain: cluster.local
evictionHard: {memory.available: 1Mi}
failSwapOn: false
imageGCHighThresholdPercent: 100
maxOpenFiles: $(ulimit -Hn)
oomScoreAdj: 0
protectKernelDefaults: true
YAML

containerd --config /run/containerd.toml &>"/disk/logs/$name-containerd" &
until ctr version &>/dev/null; do sleep 1; done
ctr --namespace k8s.io images import /disk/images.tar
kube-proxy --kubeconfig "$KUBECONFIG" --cluster-cidr 10.244.0.0/16 --oom-score-adj 0 --conntrack-max-per-core 0 \
	--conntrack-tcp-timeout-{established,close-wait}=0 &>"/disk/logs/$name-proxy" &
exec kubelet --config /run/kubelet.yaml --kubeconfig "$KUBECONFIG" --node-ip "10.9.$number.2"
