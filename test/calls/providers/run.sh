#!/usr/bin/env bash
# Runs check.py with today's SDKs of the providers. It has an empty environment and a network of its own, which has only loopback.
set -euo pipefail
cd "$(dirname "$0")/../../.."

venv=$(tools/pytool.sh provider-sdks "$(date -u +%F)" openai anthropic google-genai mistralai xai-sdk groq together)
find "$PWD/.tools" -maxdepth 1 -name 'provider-sdks-*' ! -path "$venv" -exec rm -rf {} +
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
for check in batches.py check.py; do
	unshare --net --pid --fork --kill-child --mount-proc bash -c 'ip link set lo up && env -i "$@"; exit $?' isolated \
		PATH="$PATH" HOME="$work" TMPDIR="$work" CLAWD="$PWD/bin/clawd" PYTHONPYCACHEPREFIX="$venv/bytecode" \
		"$venv/bin/python" "$PWD/test/calls/providers/$check"
done
