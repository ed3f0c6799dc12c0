#!/usr/bin/env bash
# Runs the tests with the newest releases of everything that the SDK works with, and with them the tests that are too slow
# for every run: scripts/latest.sh [pytest arguments]. Needs bin/clawd.
set -euo pipefail
cd "$(dirname "$0")/.."

../../tools/need-venv.sh python3
# Frameworks report to their makers: the tests have no network but loopback where this can be arranged.
offline=()
if unshare -n true 2>/dev/null; then
	offline=(unshare -n sh -c 'ip link set lo up && exec "$@"' sh)
fi

venv=.venvs/latest
python3 -m venv "$venv"
"$venv/bin/python" -m pip install --quiet --upgrade uv
"$venv/bin/uv" pip install --quiet --upgrade --python "$venv/bin/python" -r requirements-dev.in -r requirements-latest.in
"$venv/bin/uv" pip list --python "$venv/bin/python" 2>/dev/null |
	grep -E '^(anthropic|flask-limiter|httpx2|langchain-core|limits|litellm|openai|slowapi) '
# Frameworks leave their connections open; test.sh looks for those of the SDK.
# LiteLLM's proxy takes minutes to start on a busy machine.
exec "${offline[@]}" "$venv/bin/python" -m pytest -p no:cacheprovider -m "" -W ignore::ResourceWarning -o faulthandler_timeout=900 "$@"
