#!/usr/bin/env bash
# Follows the guides with real programs: installs the package as its README says, with npm 11 and 12, and runs OpenClaw and
# workerd in a network namespace that has only loopback. Needs root and bin/clawd.
#   scripts/guides.sh NAME...    runs test/gateway/NAME.test.ts
set -euo pipefail
cd "$(dirname "$0")/.."

sdk=$PWD
root=$(cd ../.. && pwd)
export OPENCLAW_CLAWD_BIN=${OPENCLAW_CLAWD_BIN:-$root/bin/clawd}
PATH=$(scripts/install.sh):$PATH
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# tool NAME VERSION: prints the directory in which an npm package is installed.
tool() {
	local dir=$root/.tools/$1-$2
	if ! [ -f "$dir/installed" ]; then
		rm -rf "$dir" && mkdir -p "$dir"
		echo '{"private":true}' >"$dir/package.json"
		npm install --prefix "$dir" --ignore-scripts --omit=dev --no-audit --no-fund --loglevel=error "$1@$2" >&2
		touch "$dir/installed"
	fi
	echo "$dir/node_modules"
}

# A copy of the working tree stands in for the clone: it has neither dist/ nor a compiler.
# shellcheck disable=SC2016 # a fence of Markdown
commands=$(sed -n '/^```sh$/,/^```$/p' README.md | sed -e '1d' -e '/^```$/,$d')
for version in 11.19.1 12.2.3; do
	npm=$(tool npm "$version")
	app=$work/npm-$version
	mkdir -p "$app/clawd/sdk/typescript"
	git ls-files -z --cached --others --exclude-standard | tar --null -T - -c | tar -C "$app/clawd/sdk/typescript" -x
	echo '{"private":true,"type":"module"}' >"$app/package.json"
	(
		cd "$app"
		PATH=$npm/.bin:$PATH npm_config_audit=false npm_config_fund=false bash -ec "$commands"
		node --input-type=module -e '
			import { readFileSync } from "node:fs";
			const { name, exports } = JSON.parse(readFileSync("node_modules/openclaw-rating-sdk/package.json"));
			for (const entry of Object.keys(exports)) await import(name + entry.slice(1));'
	)
	echo "npm $version installs the package"
done

# The command of the guide compiles the plugin.
export SDK_CLONE=$app/clawd/sdk/typescript
rm -r "$SDK_CLONE/dist"
(cd "$app/clawd" && PATH=$npm/.bin:$PATH bash -ec "$(grep '^npm run ' "$root/docs/guide/openclaw.md")")
test -f "$SDK_CLONE/dist/openclaw.js"

OPENCLAW_PACKAGE=$(tool openclaw 2026.9.6)/openclaw
export OPENCLAW_PACKAGE SDK_INSTALLED=$app NODE_COMPILE_CACHE=${NODE_COMPILE_CACHE:-$work/cache}
cd "$sdk"
npx tsc --noCheck
files=()
for name in "${@:?name a test of test/gateway}"; do
	files+=(".build/test/gateway/$name.test.js")
done
unshare -n sh -c 'ip link set lo up && exec node --test --test-concurrency=2 --test-force-exit "$@"' sh "${files[@]}"
