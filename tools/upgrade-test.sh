#!/usr/bin/env bash
# A rolling upgrade from each release, under load: tools/upgrade-test.sh [go test flags].
# It fails in a clone without their commits, which previous.sh says how to get.
set -euo pipefail

cd "$(dirname "$0")/.."
UPGRADE_FROM_FIRST=$(tools/previous.sh --first)
UPGRADE_FROM_SECOND=$(tools/previous.sh --second)
UPGRADE_FROM_THIRD=$(tools/previous.sh --third)
UPGRADE_FROM_FOURTH=$(tools/previous.sh --fourth)
UPGRADE_FROM_FIFTH=$(tools/previous.sh --fifth)
UPGRADE_FROM_SIXTH=$(tools/previous.sh --sixth)
UPGRADE_FROM_LAST=$(tools/previous.sh)
export UPGRADE_FROM_FIRST UPGRADE_FROM_SECOND UPGRADE_FROM_THIRD UPGRADE_FROM_FOURTH UPGRADE_FROM_FIFTH UPGRADE_FROM_SIXTH UPGRADE_FROM_LAST
tools/need.sh curl=curl
go test -tags upgrade -count=1 -timeout 30m "$@" ./internal/upgrade
