#!/usr/bin/env bash
# Checks lint, formatting, the types of the example and the size of the bundle.
set -euo pipefail
cd "$(dirname "$0")/.."
PATH=$(scripts/install.sh):$PATH

npx biome check --error-on-warnings .
npx tsc -p tsconfig.build.json
npx tsc -p examples/cloudflare
node scripts/size.mjs
