#!/usr/bin/env bash
# Checks lint, formatting, generated files and types. Needs .venv (scripts/venv.sh).
set -euo pipefail
cd "$(dirname "$0")/.."
PATH=$PWD/.venv/bin:$PATH

ruff check --quiet .
ruff format --check --quiet .
python scripts/unasync.py --check
python scripts/reference.py --check
mypy &
mypy=$!
pyright --warnings
wait "$mypy"
