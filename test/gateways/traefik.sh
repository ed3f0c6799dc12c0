#!/usr/bin/env bash
# Prints the path of Traefik: that on the PATH, or a pinned one from conda-forge in .tools/. Debian has no package.
set -euo pipefail

command -v traefik && exit 0
version=3.7.1
dir=$(cd "$(dirname "$0")/../.." && pwd)/.tools/traefik-$version
if [ ! -e "$dir/made" ]; then
	if ! command -v micromamba >/dev/null; then
		echo "tools: MISSING: install traefik, or micromamba, which installs it" >&2
		exit 1
	fi
	echo "tools: installing traefik $version into .tools/" >&2
	rm -rf "$dir"
	micromamba create --quiet --yes --prefix "$dir" -c conda-forge "traefik=$version" >&2
	touch "$dir/made"
fi
echo "$dir/bin/traefik"
