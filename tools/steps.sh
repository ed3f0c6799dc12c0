#!/usr/bin/env bash
# Runs make targets, and ends with a table of their results and times. A failed target does not stop the others.
#   tools/steps.sh "TARGET..." ["TARGET..."]... [+ "TARGET..."...]...
# Each argument is a lane of targets that run one after the other. Lanes run at the same time, and a "+" waits for the lanes before
# it. With several lanes, the output of a target is printed when it ends. The summary repeats each line with "NOT TESTED".
# It must work with the bash 3.2 of macOS.
set -euo pipefail

cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'trap "" TERM; kill 0; wait; exit 130' INT TERM # background jobs ignore Ctrl-C
TIMEFORMAT='%0R %0U %0S'

run() { # TARGET LANES
	local target=$1 log=$work/$1.log result=ok elapsed user system
	if [ "$2" -eq 1 ]; then
		echo "==> make $target"
		{ time "${MAKE:-make}" "$target" </dev/null 2>&1 | tee "$log"; } 2>"$work/$target.time" || result=FAILED
	else
		{ time "${MAKE:-make}" "$target" </dev/null >"$log" 2>&1; } 2>"$work/$target.time" || result=FAILED
	fi
	read -r elapsed user system <"$work/$target.time"
	until mkdir "$work/printing" 2>/dev/null; do sleep 0.1; done # a lock; macOS has no flock
	if [ "$2" -gt 1 ]; then
		echo "==> make $target"
		cat "$log"
	fi
	echo "==> make $target: $result, $elapsed s"
	printf '%-16s %-7s %6d s %6d s\n' "$target" "$result" "$elapsed" $((user + system)) >>"$work/table"
	[ "$result" = ok ] || echo "$target" >>"$work/failed"
	grep 'NOT TESTED' "$log" >>"$work/untested" || true
	rmdir "$work/printing"
}

run_lanes() { # LANE...
	local lane target
	for lane in "$@"; do
		for target in $lane; do
			run "$target" $#
		done &
	done
	wait
}

lanes=()
for argument in "$@" +; do
	if [ "$argument" = + ]; then
		run_lanes "${lanes[@]}"
		lanes=()
	else
		lanes+=("$argument")
	fi
done

printf '\n%-16s %-7s %8s %8s\n' step result elapsed CPU
cat "$work/table"
if [ -s "$work/untested" ]; then
	echo "==> this machine cannot run these checks:"
	sort -u "$work/untested"
fi
if [ -e "$work/failed" ]; then
	echo "==> FAILED in $SECONDS s: $(paste -s -d ' ' "$work/failed"). To repeat a step, run make with its name."
	exit 1
fi
echo "==> no step failed in $SECONDS s"
