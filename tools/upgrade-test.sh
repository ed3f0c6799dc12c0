#!/usr/bin/env bash
# A rolling upgrade from each release, under load: tools/upgrade-test.sh [go test flags].
# It fails in a clone without their commits, which previous.sh says how to get.
set -euo pipefail

cd "$(dirname "$0")/.."
for release in first second third fourth fifth sixth seventh eighth; do
	binary=$(tools/previous.sh "--$release")
	export "UPGRADE_FROM_$(tr '[:lower:]' '[:upper:]' <<<"$release")=$binary"
done
UPGRADE_FROM_LAST=$(tools/previous.sh)
export UPGRADE_FROM_LAST
tools/need.sh curl=curl
go test -tags upgrade -count=1 -timeout 30m "$@" ./test/upgrade
