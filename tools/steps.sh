#!/usr/bin/env bash
# Runs make targets, and ends with a table of their results and times. A failed target does not stop the others.
#   tools/steps.sh [--resume] [VARIABLE=VALUE] "STEP..." ["STEP..."]... [+ "STEP..."...]...
# A step is TARGET or TARGET:FORM. With --resume, a step that has passed on the same tree does not run again.
# Each argument is a lane of targets that run one after the other. Lanes run at the same time, and a "+" waits for the lanes before
# it. With several lanes, the output of a target is printed when it ends. The summary repeats each line with "NOT TESTED".
# It must work with the bash 3.2 of macOS.
set -euo pipefail

cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'trap "" TERM; kill 0; wait; exit 130' INT TERM # background jobs ignore Ctrl-C
TIMEFORMAT='%0R %0U %0S'

# tree_hash names the content of all files that git does not ignore, with the Go version and the variables given to make.
tree_hash() {
	local index
	index=$(mktemp "$work/index.XXXXXX")
	cp -p "$(git rev-parse --git-path index)" "$index"
	GIT_INDEX_FILE=$index git add --all
	{ GIT_INDEX_FILE=$index git write-tree && go version && echo "${MAKEFLAGS:-}"; } | git hash-object --stdin
}

tree=
passed=$work/passed # has a file for each passed step, with its lines "NOT TESTED"
if [ "$1" = --resume ]; then
	shift
	tree=$(tree_hash)
	passed=bin/passed/$tree
fi
mkdir -p "$passed"
variable=
if [[ $1 == *=* ]]; then
	variable=$1
	shift
fi

run() { # STEP LANES
	local step=$1 log=$work/$1.log result=ok elapsed user system
	local arguments=("${step%:*}" ${variable:+"$variable"})
	[[ $step != *:* ]] || arguments+=("FORM=${step#*:}")
	local command="make ${arguments[*]}"
	[[ $step == *:* ]] || arguments+=(FORM=) # Otherwise, the step would inherit the form of its tier.
	if [ -e "$passed/$step" ]; then
		printf '%-20s %s\n' "$step" "ok in an earlier run on this tree" >>"$work/table"
		cat "$passed/$step" >>"$work/untested"
		return
	fi
	if [ "$2" -eq 1 ]; then
		echo "==> $command"
		{ time "${MAKE:-make}" "${arguments[@]}" </dev/null 2>&1 | tee "$log"; } 2>"$log.time" || result=FAILED
	else
		echo "==> $command has started"
		{ time "${MAKE:-make}" "${arguments[@]}" </dev/null >"$log" 2>&1; } 2>"$log.time" || result=FAILED
	fi
	read -r elapsed user system <"$log.time"
	until mkdir "$work/printing" 2>/dev/null; do sleep 0.1; done # a lock; macOS has no flock
	if [ "$2" -gt 1 ]; then
		echo "==> $command"
		cat "$log"
	fi
	echo "==> $command: $result, $elapsed s"
	printf '%-20s %-7s %6d s %6d s\n' "$step" "$result" "$elapsed" $((user + system)) >>"$work/table"
	sed -n '/NOT TESTED/p' "$log" | tee "$log.untested" >>"$work/untested"
	if [ "$result" != ok ]; then
		echo "  $command" >>"$work/failed"
		sed -n -E 's/.*(make sim( [A-Z]+=[a-z0-9-]+)+).*/    \1/p' "$log" | sort -u >>"$work/failed"
	elif [ -n "$tree" ] && [ "$(tree_hash)" = "$tree" ]; then
		cp "$log.untested" "$passed/$step"
	elif [ -n "$tree" ]; then
		echo "==> $command will run again, because the tree has changed:"
		git status --short
	fi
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

printf '\n%-20s %-7s %8s %8s\n' step result elapsed CPU
cat "$work/table"
if [ -s "$work/untested" ]; then
	echo "==> this machine cannot run these checks:"
	sort -u "$work/untested"
fi
if [ -e "$work/failed" ]; then
	echo "==> FAILED in $SECONDS s. These commands repeat the failures:"
	cat "$work/failed"
	exit 1
fi
echo "==> no step failed in $SECONDS s"
