#!/usr/bin/env bash
# Prints a directory in .tools/ that has the source of the last release.
set -euo pipefail
cd "$(dirname "$0")/.."

commit=$(awk 'END { print $2 }' test/upgrade/releases)
dir=$PWD/.tools/source-${commit:0:12}
if [ ! -d "$dir" ]; then
	mkdir -p .tools
	work=$(mktemp -d "$dir.XXXXXX")
	git archive "$commit" | tar -x -C "$work"
	mv "$work" "$dir"
fi
echo "$dir"
