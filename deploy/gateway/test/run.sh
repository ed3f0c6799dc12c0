#!/usr/bin/env bash
# Renders the gateway for each platform, and restarts two real nodes with each result. Needs root.
#   deploy/gateway/test/run.sh HELM SECONDS_OF_A_STREAM
set -euo pipefail

cd "$(dirname "$0")/../../.."
tools/need.sh haproxy=haproxy unshare=util-linux ip=iproute2 openssl=openssl
/usr/bin/python3 -c 'import yaml' 2>/dev/null || tools/need.sh python3-yaml=python3-yaml
terraform=$(tools/terraform.sh)
compose=$(tools/conda-tool.sh docker-compose docker-compose 5.5.1)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp bin/clawd "$work/"

# The gateway defaults to the real providers, so it gets a network with only loopback.
unshare --net --pid --fork --kill-child --mount-proc sh -c 'ip link set lo up && exec "$@"' sh \
	env -i PATH="$work:$PATH" HOME="$work" HELM="$1" TERRAFORM="$terraform" COMPOSE="$compose" CHECKPOINT_DISABLE=1 \
	/usr/bin/python3 -B deploy/gateway/test/restart.py "$2"
