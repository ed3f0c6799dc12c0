#!/usr/bin/env bash
# Prints the path of a program: that on the PATH, or a pinned one from conda-forge, which it installs into .tools/.
#   tools/conda-tool.sh COMMAND PACKAGE VERSION[=BUILD]
set -euo pipefail

name=$1 package=$2 version=$3
command -v "$name" && exit 0
dir=$(cd "$(dirname "$0")/.." && pwd)/.tools/$package-${version%%=*}
mkdir -p "${dir%/*}"
exec 8>"$dir.lock" # steps that run at the same time may need the same tool
flock 8
if [ ! -e "$dir/made" ]; then
	if ! command -v micromamba >/dev/null; then
		echo "tools: MISSING: put $name on the PATH, or micromamba, which installs $package $version from conda-forge" >&2
		exit 1
	fi
	echo "tools: installing $package $version into .tools/" >&2
	rm -rf "$dir"
	micromamba create --quiet --yes --prefix "$dir" --override-channels -c conda-forge "$package=$version" >&2
	touch "$dir/made"
fi
# A Terraform provider is not in bin, and has its version in its name.
find "$dir" \( -path "$dir/bin/$name" -o -name "${name}_v$version" \) -print -quit | grep .
