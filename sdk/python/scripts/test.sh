#!/usr/bin/env bash
# Runs the tests: scripts/test.sh [pytest arguments]. Needs .venv (scripts/venv.sh) and bin/clawd.
set -euo pipefail
cd "$(dirname "$0")/.."
PATH=$PWD/.venv/bin:$PATH
# Container images set this, and then every process that the tests start compiles all that it imports.
unset PYTHONDONTWRITEBYTECODE

pytest "$@"
