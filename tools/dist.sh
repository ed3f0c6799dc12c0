#!/usr/bin/env bash
# Adds the archives, wheels, npm packages and the Homebrew formula to dist/: tools/dist.sh VERSION LDFLAGS [SYSTEM/ARCHITECTURE]...
set -euo pipefail

cd "$(dirname "$0")/.."
tools/need.sh python3=python3 node=nodejs npm=npm
venv=$(tools/pytool.sh wheel 0.48.0 wheel==0.48.0)
exec "$venv/bin/python" deploy/dist/build.py "$@"
