#!/usr/bin/env bash
# Installs real programs into .tools/, and tests bin/clawd with them: run.sh "PROGRAM..." [pytest arguments].
# The tests have an empty environment and namespaces of their own. The only network is loopback, so nothing can reach a provider,
# and no process that an agent starts outlives the tests.
set -euo pipefail
cd "$(dirname "$0")/../.."

read -ra programs <<<"$1"
shift
directories=$(test/agents/install.sh clients "${programs[@]}" | paste -sd:)
exec unshare --net --mount --pid --fork --kill-child --mount-proc \
	bash -c 'ip link set lo up && ip address add 198.18.0.2/32 dev lo && mount --bind test/agents/hosts /etc/hosts && env -i "$@"; exit $?' isolated \
	PATH="$PWD/bin:$directories:$PATH" MODEL_FILE="$PWD/.tools/agent-model/model.gguf" PYTHONDONTWRITEBYTECODE=1 \
	pytest -p no:cacheprovider "${AGENTS_TESTS:-test/agents}" "$@"
