#!/usr/bin/env bash
# Runs the test of the callers, with the flags of a test binary: test/callers/run.sh -test.short -seed 7
# CALLERS=previous takes the clients of the last release, and NODES=previous its nodes.
# With NODES=mixed, each failing node returns with the other release, so the cluster rolls back and forth.
# SERVERS=1 runs the test of real servers instead.
set -euo pipefail
cd "$(dirname "$0")/../.."

tools/need.sh haproxy=haproxy unshare=util-linux ip=iproute2 python3=python3 node=nodejs npm=npm
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp bin/clawd "$work/clawd"
source=$PWD sidecar=$work/clawd nodes=$work/clawd
if [ "${CALLERS:-}" = previous ]; then
	source=$(tools/previous-source.sh)
	sidecar=$(tools/previous.sh)
fi
if [ "${NODES:-}" = previous ]; then
	nodes=$(tools/previous.sh)
elif [ "${NODES:-}" = mixed ]; then
	earlier=$(tools/previous.sh)
	set -- -earlier "$earlier" "$@"
fi

node=$(sdk/typescript/scripts/install.sh)
PATH=$node:$PATH sdk/typescript/node_modules/.bin/tsc -p "$source/sdk/typescript/tsconfig.build.json" --noCheck --outDir "$work/sdk"
echo '{"type":"module"}' >"$work/package.json"
cp test/callers/worker.{py,mjs} test/callers/worker/main.go "$work"
go build -C "$source" -o "$work/worker" "$work/main.go"
go test -vet=off -c -tags root -o "$work/callers.test" ./test/callers
if [ -n "${SERVERS:-}" ]; then
	python=$(PATH=$node:$PATH test/callers/servers/prepare.sh "$work")
	set -- -test.run TestRealServers "$@"
else
	sdk/python/scripts/venv.sh
	python=$PWD/sdk/python/.venv/bin
	set -- -test.run 'TestWhatCallersSee|TestCreditFollowsItsLaw' "$@"
fi

cd "$work"
unshare --net env -i PATH="$node:$python:$PATH:/usr/sbin" HOME="$work" PYTHONPATH="$source/sdk/python/src" \
	sh -c 'ip link set lo up && exec "$@"' sh ./callers.test -test.v -test.timeout 40m -nodes "$nodes" -sidecar "$sidecar" "$@"
