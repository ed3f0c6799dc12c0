#!/usr/bin/env bash
# Builds the image with Buildah, and runs it as the manual's `docker run` does. It needs root, but
# no container registry: the base image comes from Debian's packages.
set -euo pipefail

cd "$(dirname "$0")/.."

images() { buildah --root "$WORK/images" --runroot "$WORK/run" --storage-driver vfs "$@"; }

fail() {
	echo "image-test: $1" >&2
	exit 1
}

build() {
	local base
	mmdebstrap --quiet --variant=apt bookworm "$WORK/base.tar"
	base=$(images from scratch)
	images add --quiet "$base" "$WORK/base.tar" /
	images commit --quiet --rm "$base" "$(awk '/^FROM/ { print $2; exit }' deploy/docker/Dockerfile)"
	images build --quiet --isolation chroot --pull-never --format docker \
		--ignorefile deploy/docker/Dockerfile.dockerignore -f deploy/docker/Dockerfile -t clawd .
}

# A published port reaches a container at an address other than loopback.
outside=192.0.2.1
call() { curl --silent --fail --noproxy '*' --header 'Host: localhost:8080' "http://$outside:8080$1" "${@:2}"; }

# start runs a new container on the volume, with a new host name, until its health check passes.
start() {
	local container
	container=$(images from --pull-never --format docker clawd)
	[ -d "$WORK/volume" ] || cp -a "$(images mount "$container")/data" "$WORK/volume" # as Docker fills a new volume
	images config --hostname "container-$RANDOM" --volume /data- "$container" # Buildah would mount its own volume over ours
	images run --isolation chroot --volume "$WORK/volume:/data" "$container" /clawd "$@" &
	for _ in $(seq 120); do
		if images run --isolation chroot "$container" /clawd healthcheck >/dev/null 2>&1; then
			return
		fi
		sleep 0.5
	done
	fail "the container does not become healthy"
}

stop() {
	kill "$(pgrep --exact clawd)" # the namespace has only the processes of this test
	wait
}

use() {
	local command
	read -ra command < <(sed -n 's/^docker run .*:\/data clawd //p' docs/operate/install.md)
	ip link set lo up
	ip address add "$outside/32" dev lo

	start serve
	if call /readyz; then
		fail "the default command serves other machines without a key"
	fi
	stop
	start "${command[@]}"
	call /v1/kv/kept -X PUT --data yes >/dev/null || fail "the manual's container is not reachable"
	stop
	start "${command[@]}"
	[ "$(call /v1/kv/kept)" = yes ] || fail "the next container has lost the data"
	stop
	echo "image-test: the image is reachable, and keeps its data"
}

if [ "${1:-}" = use ]; then
	use
	exit
fi
tools/need.sh buildah=buildah mmdebstrap=mmdebstrap curl=curl ip=iproute2 pgrep=procps
WORK=$(mktemp -d)
export WORK
trap 'rm -rf "$WORK"' EXIT
build
unshare --net --pid --fork --mount-proc tools/image-test.sh use
