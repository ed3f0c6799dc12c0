#!/usr/bin/env bash
# Prepares the programs of this directory. It prints four lines: the Python and the Node.js that run them, the directory
# of their npm packages, and the source of the last release.
set -euo pipefail
cd "$(dirname "$0")/../.."

venv=$(tools/pytool.sh bench-callers 1 hiredis==3.5.0 httptools==0.9.0 httpx2==2.18.4 limits==5.8.0 redis==7.4.1)
node=$(sdk/typescript/scripts/install.sh)
PATH=$node:$PWD/sdk/typescript/node_modules/.bin:$PATH
packages=$venv/npm
if [ ! -e "$packages/package-lock.json" ]; then
	npm install --prefix "$packages" --ignore-scripts --no-audit --no-fund ioredis@6.2.0 rate-limiter-flexible@11.7.1 >&2
fi
previous=$(tools/previous-source.sh)
for source in . "$previous"; do
	tsc -p "$source/sdk/typescript/tsconfig.build.json" --noCheck >&2
done
printf '%s\n' "$venv/bin/python" "$node/node" "$packages" "$previous"
