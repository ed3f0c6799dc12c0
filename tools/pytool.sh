#!/usr/bin/env bash
# Prints the path of a virtual environment in .tools/ that has a Python tool, installing it when it is not there yet.
#   tools/pytool.sh NAME VERSION PACKAGE==VERSION...          or -r REQUIREMENTS, as pip takes them
set -euo pipefail

cd "$(dirname "$0")/.."
name=$1 version=$2
shift 2
venv=$PWD/.tools/$name-$version
mkdir -p .tools
exec 8>"$venv.lock" # steps that run at the same time may need the same tool
if command -v flock >/dev/null; then
	flock 8
fi
if [ ! -e "$venv/made" ]; then
	echo "tools: installing $name $version into .tools/" >&2
	rm -rf "$venv"
	tools/need-venv.sh
	python3 -m venv "$venv"
	# uv installs in parallel what pip would one after the other.
	"$venv/bin/pip" install --quiet uv==0.13.9
	"$venv/bin/uv" pip install --quiet --python "$venv/bin/python" "$@"
	touch "$venv/made"
fi
echo "$venv"
