#!/usr/bin/env bash
# Builds all that a release has into dist/: packages, archives, wheels, npm packages, a Homebrew formula, what the binaries are made of (CycloneDX), the licenses of that, and the sums.
#   tools/release.sh NFPM VERSION LDFLAGS
# Then builds it a second time from a clone elsewhere, and fails unless every file is the same.
set -euo pipefail

cd "$(dirname "$0")/.."
nfpm=$1 version=$2 ldflags=$3
case $version in
*.dirty) echo "release: $version: commit first; a release is what a commit says" >&2 && exit 1 ;;
*+*) echo "release: $version is no tag: this is a rehearsal" >&2 ;;
esac

rm -rf dist
go run ./tools/release package -nfpm "$nfpm" -version "$version" -ldflags "$ldflags"
go run ./tools/release dist -version "$version" -ldflags "$ldflags"
if [ "${RELEASE_ONCE:-}" = yes ]; then
	exit 0
fi

tools/sbom-test.sh dist/*.cdx.json

echo "release: once more, from a clone elsewhere" >&2
again=$(mktemp -d)
trap 'rm -rf "$again"' EXIT
git clone --quiet --no-hardlinks . "$again/elsewhere"
git -C "$again/elsewhere" checkout --quiet --detach "$(git rev-parse HEAD)"
RELEASE_ONCE=yes "$again/elsewhere/tools/release.sh" "$nfpm" "$version" "$ldflags" 2>/dev/null
if ! diff "dist/SHA256SUMS" "$again/elsewhere/dist/SHA256SUMS" >&2; then
	echo "release: two builds of one commit differ" >&2
	exit 1
fi
echo "release: $version, $(wc -l <dist/SHA256SUMS) files in dist/, the same in two builds" >&2
