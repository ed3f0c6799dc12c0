#!/usr/bin/env bash
# What the console's test needs beside a browser: the packages of test/console/browser/package-lock.json, and the typeface that
# pictures are taken in. Installs what is missing or has changed.
set -euo pipefail

cd "$(dirname "$0")/../test/console/browser"
exec 8<package-lock.json # steps that run at the same time need the same packages
if command -v flock >/dev/null; then
	flock 8
fi
if ! cmp -s package-lock.json node_modules/.installed; then
	[ ! -L node_modules ] || rm node_modules
	npm ci --ignore-scripts --no-fund --no-audit --loglevel=error
	cp package-lock.json node_modules/.installed
fi
if ! fc-list 2>/dev/null | grep -q 'Inter:'; then
	# Pictures look different without it; the test does not.
	if [ "$(id -u)" -ne 0 ] || ! apt-get -o DPkg::Lock::Timeout=300 install -y -qq fonts-inter >/dev/null 2>&1; then
		echo "ui-tools: no fonts-inter: pictures are in another typeface" >&2
	fi
fi
