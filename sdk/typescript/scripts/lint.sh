#!/usr/bin/env bash
# Checks lint, formatting, the types of the example and the size of the bundle.
set -euo pipefail
cd "$(dirname "$0")/.."
PATH=$(scripts/install.sh):$PATH

npx biome check --error-on-warnings .
# With this rule, Biome runs only in the folder of its configuration. That is why biome.json, which other folders use, leaves it off.
npx biome lint --error-on-warnings --only=suspicious/noImportCycles src
npx tsc -p tsconfig.build.json
npx tsc -p examples/cloudflare
node scripts/size.mjs
