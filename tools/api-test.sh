#!/usr/bin/env bash
# Lets schemathesis loose on a real node with keys: what it makes of openapi.yaml, good and bad, must never be answered
# with a 5xx, with a status, a content type, a header or a body that openapi.yaml does not have, or without a key.
#   tools/api-test.sh [OPTIONS OF schemathesis run]       such as --max-examples 200 --seed 7
set -euo pipefail

cd "$(dirname "$0")/.."
root=$PWD
venv=$(tools/pytool.sh schemathesis 4.32.5 -r tools/api-test.txt)

dir=$(mktemp -d)
node=
# shellcheck disable=SC2317,SC2329 # called by the trap
end() {
	if [ -n "$node" ]; then
		kill -TERM "$node" 2>/dev/null || true
		wait "$node" || true
	fi
	rm -rf "$dir"
}
trap end EXIT

"$root/bin/clawd" key new --out "$dir/admin.key" >/dev/null
cd "$dir"
"$root/bin/clawd" serve --data-dir data --http-addr 127.0.0.1:0 --peer-addr 127.0.0.1:0 --gossip-addr 127.0.0.1:0 \
	--admin-key-file admin.key --log-format text >node.log 2>&1 &
node=$!
addr=
for _ in $(seq 1200); do # two minutes, and more where the machine is busy
	addr=$(sed -nE 's/.* msg=serving .* http=([0-9.:]+) .*/\1/p' node.log)
	if [ -n "$addr" ] && "$root/bin/clawd" healthcheck --addr "http://$addr" >/dev/null 2>&1; then break; fi
	sleep 0.1
done

# Left out: what ends the node (leave), copies the store (backup), never ends (streams), and is on another
# listener (peers).
status=0
"$venv/bin/schemathesis" --config-file "$root/tools/api-test.toml" run "$root/api/openapi.yaml" \
	-u "http://$addr" -H "Authorization: Bearer $(grep -o 'ock_.*' admin.key)" \
	--exclude-path /v1/cluster/leave --exclude-path /v1/backup --exclude-path /v1/backup/archive --exclude-path /v1/stream/stats --exclude-tag peers \
	--request-timeout 60 --suppress-health-check all --continue-on-failure --warnings off "$@" || status=$?
if ! kill -0 "$node" || grep -E 'panicked|level=ERROR' node.log; then
	echo "api-test: the node ended or met an error of its own; it said:" >&2
	tail -20 node.log >&2
	exit 1
fi
exit $status
