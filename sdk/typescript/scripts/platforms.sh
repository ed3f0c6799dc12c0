#!/usr/bin/env bash
# The package from its tarball on every platform that it supports. Needs bin/clawd.
set -euo pipefail
cd "$(dirname "$0")/.."

root=$(cd ../.. && pwd)
export OPENCLAW_CLAWD_BIN=${OPENCLAW_CLAWD_BIN:-$root/bin/clawd}
PATH=$(scripts/install.sh):$PATH

# from_registry NAME VERSION FILE: prints the path of a file of an npm package.
from_registry() {
	local dir=$root/.tools/${1##*/}-$2
	if ! [ -e "$dir/$3" ]; then
		rm -rf "$dir" && mkdir -p "$dir"
		(cd "$dir" && npm pack --silent "$1@$2" >/dev/null && tar xzf ./*.tgz --strip-components=1 && rm -f ./*.tgz)
	fi
	echo "$dir/$3"
}

work=$(mktemp -d)
trap 'kill "$clawd" 2>/dev/null && wait "$clawd" || true; rm -rf "$work"' EXIT
npm pack --silent --pack-destination "$work" >/dev/null
echo '{"private":true,"type":"module"}' >"$work/package.json"
npm install --prefix "$work" --no-audit --no-fund --loglevel=error "$work"/*.tgz
cp scripts/smoke.mjs "$work"

"$OPENCLAW_CLAWD_BIN" serve --http-addr=127.0.0.1:0 --peer-addr=127.0.0.1:0 --gossip-addr=127.0.0.1:0 --data-dir="$work/data" 2>"$work/log" &
clawd=$!
until CLAWD_ADDR=$(sed -n 's/.*"msg":"serving".*"http":"\([^"]*\)".*/http:\/\/\1/p' "$work/log") && [ -n "$CLAWD_ADDR" ]; do
	kill -0 "$clawd"
	sleep 0.1
done
export CLAWD_ADDR
cd "$work"
"$("$root/sdk/typescript/scripts/node.sh" 20.20.2)/node" smoke.mjs
"$("$root/sdk/typescript/scripts/node.sh" 22.24.0)/node" smoke.mjs
deno=$(from_registry @deno/linux-x64-glibc 2.9.6 deno) && chmod +x "$deno"
"$deno" run --no-remote --allow-net=127.0.0.1 --allow-env smoke.mjs
bun=$(from_registry @oven/bun-linux-x64-baseline 1.4.5 bin/bun) && chmod +x "$bun"
"$bun" smoke.mjs
