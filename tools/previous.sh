#!/usr/bin/env bash
# Builds the version before this one, and prints the path of its binary: that of the newest tag v* that is behind this commit, or of the commit
# of the last line of test/upgrade/releases where there is no such tag. Exits with 3 when this clone does not have that commit.
#   tools/previous.sh          builds it, prints its path
#   tools/previous.sh --name   only prints what it is called: v1.2.0, or the commit
#   tools/previous.sh 0.3.0    builds that release instead
set -euo pipefail

cd "$(dirname "$0")/.."
if [[ ${1:-} =~ ^[0-9] ]]; then
	commit=$(awk -v version="$1" '$1 == version { print $2 }' test/upgrade/releases)
	name=${commit:0:12}
	: "${name:?test/upgrade/releases does not list $1}"
# The tag of this very commit is this version, not the one before.
elif tag=$(git describe --tags --abbrev=0 --match 'v[0-9]*' HEAD^ 2>/dev/null); then
	name=$tag
	commit=$(git rev-list -n 1 "$tag")
else
	commit=$(awk 'END { print $2 }' test/upgrade/releases)
	name=${commit:0:12}
fi
if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
	echo "previous: this clone lacks commit $commit of the previous version: run 'git fetch --unshallow --tags', then this again" >&2
	exit 3
fi
if [ "${1:-}" = --name ]; then
	echo "$name"
	exit 0
fi
dir=$PWD/.tools/clawd-$name
if [ ! -x "$dir/clawd" ]; then
	echo "tools: building clawd $name into .tools/" >&2
	work=$(mktemp -d)
	trap 'rm -rf "$work"' EXIT
	git archive "$commit" | tar -x -C "$work"
	mkdir -p "$dir"
	(cd "$work" && CGO_ENABLED=0 go build -trimpath -buildvcs=false \
		-ldflags "-s -w -X github.com/openclaw/clawd/internal/buildinfo.version=$name" -o "$dir/clawd.new" ./cmd/clawd)
	mv "$dir/clawd.new" "$dir/clawd"
fi
echo "$dir/clawd"
