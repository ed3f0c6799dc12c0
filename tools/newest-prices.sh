#!/usr/bin/env bash
# Pins the newest versions of the two price lists in tools/tools.mk, and lets the release check install packages of today.
set -euo pipefail

cd "$(dirname "$0")/.."
venv=$(tools/pytool.sh pip 25.3 pip==25.3)

# set_variable FILE NAME VALUE
set_variable() {
	sed "s/^$2 := .*/$2 := $3/" "$1" >"$1.new"
	mv "$1.new" "$1"
	echo "$2 := $3"
}

for pair in litellm:LITELLM_VERSION genai-prices:GENAI_PRICES_VERSION; do
	version=$("$venv/bin/pip" index versions "${pair%:*}" | sed -n '1s/.*(\(.*\))$/\1/p')
	set_variable tools/tools.mk "${pair#*:}" "${version:?pip does not know the versions of ${pair%:*}}"
done
set_variable Makefile PACKAGES_OF "$(date -u +%Y-%m-%dT%H:%M:%SZ)"
