#!/usr/bin/env bash
# Repeats a make target while other processes keep all processors busy, and keeps the output of each failed run in bin/stress.
#   tools/stress.sh RUNS TARGET [VARIABLE=VALUE]...
set -euo pipefail

cd "$(dirname "$0")/.."
runs=$1
shift
logs=bin/stress/$(date -u +%Y%m%dT%H%M%S)-$$
mkdir -p "$logs"

spinners=()
trap 'kill "${spinners[@]}"; wait' EXIT
for _ in $(seq "$(getconf _NPROCESSORS_ONLN)"); do
	while kill -0 $$ 2>/dev/null; do :; done & # ends with this script, even after kill -9
	spinners+=($!)
done

failures=0
for run in $(seq "$runs"); do
	log=$logs/$run.log
	started=$SECONDS
	if GOFLAGS="${GOFLAGS:-} -count=1" "${MAKE:-make}" "$@" >"$log" 2>&1; then
		echo "stress: run $run of $runs passed in $((SECONDS - started)) s"
		rm "$log"
	else
		failures=$((failures + 1))
		echo "stress: run $run of $runs FAILED; its output is in $log"
		grep -E '^ *(--- FAIL|FAIL|panic:)' "$log" || true
	fi
done
echo "stress: $((runs - failures)) of $runs runs of make $* passed"
[ "$failures" -eq 0 ] && rmdir "$logs"
