#!/usr/bin/env bash
# Checks lint, formatting and types: tools/lint.sh [PART]...
# Each function lint_NAME is a part. A failed part does not stop the others.
set -euo pipefail
cd "$(dirname "$0")/.."
root=$PWD

golangci() {
	local program
	program=$("$root/tools/tool.sh" golangci-lint github.com/golangci/golangci-lint/v2/cmd/golangci-lint v2.15.0)
	"$program" "$@"
}

lint_go() {
	golangci run ./...
	(cd bench/baseline && golangci run --config ../../.golangci.yml ./...)
	for module in . bench/baseline test/observability/grafana; do
		go -C "$module" mod tidy -diff
	done
	go mod verify
}

lint_format() {
	golangci fmt ./...
}

lint_vet() {
	local unformatted
	unformatted=$(git ls-files '*.go' | xargs gofmt -l)
	if [ -n "$unformatted" ]; then
		echo "vet: run make fmt: $unformatted" >&2
		return 1
	fi
	go vet -tags system ./...
}

lint_gosec() {
	golangci run --config .gosec.yml ./...
}

# make terraform-test checks the scripts in terraform/modules, as they are rendered.
lint_shell() {
	local actionlint
	tools/need.sh shellcheck=shellcheck
	git ls-files '*.sh' ':!terraform/modules' | xargs shellcheck .ci/run terraform/credentials
	actionlint=$(tools/tool.sh actionlint github.com/rhysd/actionlint/cmd/actionlint v1.7.12)
	"$actionlint" .github/workflows/*.yml
}

check_python() { # ARGUMENTS OF ruff
	ruff check --quiet --no-cache "$@"
	ruff format --check --quiet --no-cache "$@"
}

lint_python() {
	local mypy=(mypy --no-error-summary --cache-dir /dev/null)
	tools/need.sh python3=python3
	PATH=$(tools/pytool.sh python-lint 0.17.8-2.5.0 ruff==0.17.8 mypy==2.5.0)/bin:$PATH
	check_python --config deploy/ruff.toml deploy/test deploy/{docker,gateway,helm}/test terraform/test/apply tools/check_sidecar_examples.py \
		tools/recording test/{clients,callers,install} bench/clients/caller.py
	check_python --config test/agents/ruff.toml test/agents internal/cli/launch/wiring/python
	check_python test/calls
	"${mypy[@]}" --strict internal/cli/launch/wiring/python
	"${mypy[@]}" --strict --ignore-missing-imports test/calls/providers bench/clients/caller.py
	cd internal/catalog/tools
	check_python .
	"${mypy[@]}"
}

# It uses the tools of the TypeScript SDK. In the console, types are checked in the modules that begin with @ts-check.
lint_javascript() {
	local tsc=(tsc --noEmit --strict --module node16 --skipLibCheck --typeRoots sdk/typescript/node_modules/@types --types node)
	tools/need.sh node=nodejs npm=npm
	PATH=$(sdk/typescript/scripts/install.sh):$root/sdk/typescript/node_modules/.bin:$PATH
	biome check --error-on-warnings --config-path sdk/typescript/biome.json deploy/dist/clawd.js bench/clients/*.mts test/callers/*.mjs
	tsc -p sdk/typescript/tsconfig.build.json # bench/clients imports it
	"${tsc[@]}" --allowJs --checkJs deploy/dist/clawd.js bench/clients/*.mts
	cd internal/service/console
	biome lint --diagnostic-level=warn --error-on-warnings app/js
	tsc -p jsconfig.json
}

lint_sdk() {
	tools/need.sh python3=python3 node=nodejs npm=npm
	sdk/python/scripts/venv.sh
	sdk/python/scripts/lint.sh
	sdk/typescript/scripts/lint.sh
}

if [ $# -eq 1 ]; then
	"lint_$1"
	exit
fi
[ $# -gt 0 ] || set -- go shell python javascript sdk
status=0
for part in "$@"; do
	if ! tools/lint.sh "$part"; then # In a process of its own, the part ends at its first error.
		echo "lint: FAILED: make lint PART=$part" >&2
		status=1
	fi
done
[ "$status" -eq 0 ]
