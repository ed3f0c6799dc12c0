#!/usr/bin/env bash
# Installs the servers, and builds the applications in the directory of run.sh: prepare.sh DIRECTORY
# It prints the directory of the Python programs.
set -euo pipefail
cd "$(dirname "$0")/../../.."
work=$1

tools/need.sh redis-server=redis-server >&2
venv=$(tools/pytool.sh servers 1 'celery[redis]==5.7.0' 'flask[async]==3.1.3' gevent==26.9.0 gunicorn==27.0.1 httptools==0.9.0 \
	httpx2==2.18.4 openai==3.77.0 starlette==1.11.2 uvicorn==0.58.0 uvloop==0.24.0)
cp test/callers/servers/*.py "$work"

npm install --prefix "$work" --ignore-scripts --no-audit --no-fund next@16.5.3 react@19.3.1 react-dom@19.3.1 >&2
install -D -m 644 test/callers/route.mjs "$work/app/openai/v1/chat/completions/route.js"
install -D -m 644 sdk/typescript/package.json "$work/node_modules/openclaw-rating-sdk/package.json"
cp -r "$work/sdk" "$work/node_modules/openclaw-rating-sdk/dist"
cd "$work"
unshare --net env -i PATH="$PATH:/usr/sbin" HOME="$work" NEXT_TELEMETRY_DISABLED=1 \
	sh -c 'ip link set lo up && node_modules/.bin/next build' >&2
echo "$venv/bin"
