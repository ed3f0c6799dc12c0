#!/usr/bin/env bash
# Runs simulators beyond the seeds of their tests, for make sim: tools/sim.sh "PART..." [FLAG]...
# SEED explains one schedule. FORM=search runs new seeds for DURATION. Otherwise, a part runs its first SEEDS seeds.
set -euo pipefail
cd "$(dirname "$0")/.."

parts=$1
shift
first=1
repeatable="cluster store admin operation whole" # In the part crash, Pebble's background work moves the point of a crash.
if [ -n "$SEED" ]; then
	mode=explain
	parts=${parts:-cluster}
	first=$SEED
	SEEDS=1
elif [ "$FORM" = search ]; then
	mode=search
	parts=${parts:-$repeatable crash}
	first=$FIRST_SEED
else
	mode=fixed
	parts=${parts:-$repeatable}
fi

go_test() {
	go test -vet=off -count=1 -timeout 0 -v "$@"
}

cluster() {
	GODEBUG=asyncpreemptoff=1 go run ./test/sim/run -commit "$(git describe --always --dirty 2>/dev/null)" "$@"
}

run() { # PART FLAG...
	local part=$1
	shift
	case $part:$mode in
	cluster:explain) cluster -seed "$SEED" "$@" ;;
	cluster:search) cluster -from "$first" -duration "$DURATION" "$@" ;;
	cluster:fixed) cluster -from 1 -n "${SEEDS:-3000}" "$@" ;;
	whole:*) go_test ./test/sim/whole -run Generated -first "$first" -seeds "${SEEDS:-10}" "$@" ;;
	crash:search) go_test ./test/crash -seed "$first" -schedules "${SEEDS:-15}" "$@" ;;
	crash:*) go_test ./test/crash -seed "$first" -schedules "${SEEDS:-100}" "$@" ;;
	*:explain) go_test "./test/sim/$part" -run NoSchedule -story "$SEED" "$@" ;;
	*:search) go_test "./test/sim/$part" -run NoSchedule -duration "$DURATION" "$@" ;;
	*:fixed) go_test "./test/sim/$part" -run NoSchedule -schedules "${SEEDS:-1000}" "$@" ;;
	esac
}

status=0
for part in $parts; do
	run "$part" "$@" || status=1
done
exit "$status"
