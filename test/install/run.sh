#!/usr/bin/env bash
# Tests the files in dist/ with real installers: run.sh [pytest arguments]. The tests have an empty environment and a network
# namespace with only loopback, so nothing can come from a public registry.
set -euo pipefail
cd "$(dirname "$0")/../.."

tools/need.sh python3=python3 node=nodejs npm=npm curl=curl ruby=ruby unshare=util-linux ip=iproute2
venv=$(tools/pytool.sh installers 1 pytest==9.2.0 pipx==1.21.8)
old_node=$(sdk/typescript/scripts/node.sh 20.20.2)
new_node=$(sdk/typescript/scripts/node.sh 24.23.0)

# npm_tool NAME VERSION prints the directory with the commands of an npm package.
npm_tool() {
	local dir=$PWD/.tools/$1-$2
	if ! [ -f "$dir/installed" ]; then
		rm -rf "$dir"
		mkdir -p "$dir"
		echo '{"private":true}' >"$dir/package.json"
		PATH=$new_node:$PATH npm install --prefix "$dir" --ignore-scripts --omit=dev --no-audit --no-fund --loglevel=error "$1@$2" >&2
		touch "$dir/installed"
	fi
	echo "$dir/node_modules/.bin"
}
old_npm=$(npm_tool npm 11.19.1)
new_npm=$(npm_tool npm 12.2.3)
registry=$(npm_tool verdaccio 6.10.4)

exec unshare --net --pid --fork --kill-child --mount-proc bash -c 'ip link set lo up && env -i "$@"; exit $?' isolated \
	PATH=/usr/bin:/bin PYTHON_TOOLS="$venv/bin" NPM_11="$old_npm:$old_node" NPM_12="$new_npm:$new_node" REGISTRY="$registry:$new_node" \
	PYTHONDONTWRITEBYTECODE=1 "$venv/bin/pytest" -p no:cacheprovider test/install "$@"
