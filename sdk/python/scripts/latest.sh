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

NO_TESTS=5 # the status of pytest when the arguments select no test, which is right for one of the two environments
status=$NO_TESTS
test_with() { # REQUIREMENTS PYTEST_ARGUMENT...
	local venv=.venvs/latest-$1 result=0
	python3 -m venv "$venv"
	"$venv/bin/python" -m pip install --quiet --upgrade uv
	"$venv/bin/uv" pip install --quiet --upgrade --python "$venv/bin/python" -r requirements-dev.in -r "requirements-$1.in"
	"$venv/bin/uv" pip list --python "$venv/bin/python" 2>/dev/null |
		grep -E '^(anthropic|claude-agent-sdk|crewai|flask-limiter|google-adk|httpx2|langchain|limits|litellm|openai|slowapi) '
	# Frameworks leave their connections open; test.sh looks for those of the SDK.
	# LiteLLM's proxy takes minutes to start on a busy machine.
	"${offline[@]}" "$venv/bin/python" -m pytest -p no:cacheprovider -m "" -W ignore::ResourceWarning -o faulthandler_timeout=900 "${@:2}" ||
		result=$?
	if ((result != NO_TESTS && (status == 0 || status == NO_TESTS))); then
		status=$result
	fi
}

# The frameworks have an environment of their own, because CrewAI excludes the newest openai and mcp.
test_with proxy --ignore tests/test_frameworks.py "$@"
test_with frameworks tests/test_frameworks.py "$@"
exit "$status"
