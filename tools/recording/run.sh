#!/usr/bin/env bash
# Writes the README's recording of a terminal from a run of bin/clawd and Claude Code against a mock provider.
# The run has an empty environment and a network namespace with only loopback, so nothing can reach a real provider.
set -euo pipefail
cd "$(dirname "$0")/../.."

tools/need.sh tmux=tmux
claude=$(test/agents/install.sh claude)

exec unshare --net bash -c 'ip link set lo up && exec env -i "$@"' isolated \
	PATH="$PWD/bin:$claude:$PATH" PYTHONDONTWRITEBYTECODE=1 \
	python3 tools/recording/record.py docs/pictures/run.svg
