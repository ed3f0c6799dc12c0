#!/usr/bin/env bash
# Prints a directory in .tools/ that has the source of the last release.
set -euo pipefail
cd "$(dirname "$0")/.."

commit=$(grep -v '^#' test/upgrade/previous)
dir=$PWD/.tools/source-${commit:0:12}
if [ ! -d "$dir" ]; then
	mkdir -p .tools
	work=$(mktemp -d "$dir.XXXXXX")
	git archive "$commit" | tar -x -C "$work"
	mv "$work" "$dir"
fi
echo "$dir"
