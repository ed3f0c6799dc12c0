#!/usr/bin/env bash
# Fails if a program that was written against the last release would break: it compares the stable Go packages, the Python and the
# TypeScript SDK, and the OpenAPI contract. tools/compat-test.txt lists the exceptions, each with its upgrade step.
set -euo pipefail

cd "$(dirname "$0")/.."
root=$PWD
apidiff=$(tools/tool.sh apidiff golang.org/x/exp/cmd/apidiff v0.0.0-20261121134650-e1094eeca1b5)
oasdiff=$(tools/tool.sh oasdiff github.com/oasdiff/oasdiff v1.39.0)
griffe=$(tools/pytool.sh griffe 2.5.0 griffelib==2.5.0)/bin/python
PATH=$(sdk/typescript/scripts/install.sh):$PATH

release=$(tools/previous.sh --name)
old=$(mktemp -d)
trap 'rm -rf "$old"' EXIT
git archive "$release" | tar -x -C "$old"

# Each function prints one line for each incompatible change, and fails only if it cannot compare.

# client and api/wire are stable as a whole. The others have stable types, which those expose or the examples use.
compare_go() {
	for package in client api/wire ratelimit rating crdt node storage; do
		(cd "$old" && "$apidiff" -w "$old/exported" "./$package")
		"$apidiff" -incompatible "$old/exported" "./$package" | sed -n "s|^- |go $package |p"
	done
}

compare_python() {
	"$griffe" - "$old" "$root" <<'PYTHON'
import sys

import griffe

old, new = (griffe.load("openclaw_rating", search_paths=[f"{root}/sdk/python/src"], resolve_aliases=True) for root in sys.argv[1:])
for change in griffe.find_breaking_changes(old, new):
    print(f"python {change.obj.path}: {change.kind.value}: {change.old_value}")
PYTHON
}

# The compiler checks that each exported type still exists, and that each exported value fits its former type. Private and
# @internal members would make two classes incompatible, so they are removed from the declarations.
compare_typescript() {
	local sdk=$root/sdk/typescript work=$old/sdk/typescript
	ln -s "$sdk/node_modules" "$work/node_modules"
	"$sdk/node_modules/.bin/tsc" -p "$work/tsconfig.build.json" --emitDeclarationOnly --stripInternal --outDir "$work/old" >&2
	"$sdk/node_modules/.bin/tsc" -p "$sdk/tsconfig.build.json" --emitDeclarationOnly --stripInternal --outDir "$work/new" >&2
	find "$work/old" "$work/new" -name '*.d.ts' -exec sed -i -E '/^ +(#private;|private )/d' {} +
	# A program passes a client or a bucket of the installed version, so a new method is no break. The export of the class is still compared.
	sed -i -E '/^import /s,"\./(client|bucket)\.js","../new/\1.js",' "$work"/old/*.d.ts
	for entry in $(node -p 'Object.values(require(process.argv[1]).exports).map(e => e.types.slice(7, -5)).join(" ")' "$work/package.json"); do
		names=$(perl -0ne 'print "$1," while /^export (?:type )?\{(.*?)\}/gms; print "$1," while /^export (?:interface|type) (\w+)/gm' \
			"$work/old/$entry.d.ts" | sed -E 's/\btype //g; s/\w+ as //g' | tr -d ' \n' | tr -s , | sed 's/^,//')
		cat >"$work/$entry.check.ts" <<-TYPESCRIPT
			import * as now from "./new/$entry.js";
			export type { $names } from "./new/$entry.js";
			export const fits: typeof import("./old/$entry.js") = now;
		TYPESCRIPT
	done
	echo '{"extends": "./tsconfig.build.json", "compilerOptions": {"rootDir": "."}, "include": ["*.check.ts"]}' >"$work/check.json"
	"$sdk/node_modules/.bin/tsc" -p "$work/check.json" --noEmit --pretty false >"$work/errors" ||
		[ -s "$work/errors" ] || echo "typescript the compiler has failed without a message"
	sed 's/^/typescript /' "$work/errors"
}

compare_contract() {
	"$oasdiff" breaking --format singleline "$old/api/openapi.yaml" api/openapi.yaml | sed -n 's/^error at [^ ]* */contract /p'
}

schema_names() {
	sed -n -E '/^  schemas:/,/^ {0,2}[a-z]/s/^    ([A-Za-z0-9_]+):.*/\1/p' "$1/api/openapi.yaml" | sort
}

# Generated clients name their types after the schemas, so a renamed schema breaks them.
compare_schemas() {
	[ -n "$(schema_names "$old")" ] || echo "schema names were not found in the released contract"
	comm -23 <(schema_names "$old") <(schema_names "$root") | sed 's/.*/schema & was removed or renamed/'
}

for part in go python typescript contract schemas; do
	"compare_$part"
done >"$old/changes"

exceptions=tools/compat-test.txt
grep -v -E '^(#|step: |$)' "$exceptions" >"$old/patterns"
status=0
complain() {
	echo "compat: $*" >&2
	status=1
}
if grep -v -E -f "$old/patterns" "$old/changes"; then
	complain "these changes break programs that were written against $release: undo them, or list them in $exceptions"
fi
while read -r pattern; do
	grep -q -E -e "$pattern" "$old/changes" || complain "no change matches $pattern: remove it from $exceptions"
done <"$old/patterns"
steps=$(sed -n '/^## \[Unreleased\]/,/^## \[[0-9]/p' CHANGELOG.md)
while read -r step; do
	grep -q -F -e "- **$step" <<<"$steps" || complain "CHANGELOG.md has no upgrade step that begins with: $step"
done < <(sed -n 's/^step: //p' "$exceptions")
[ "$status" -eq 0 ]
echo "compat: the Go packages, both SDKs and the contract differ from $release only as the upgrade steps say"
