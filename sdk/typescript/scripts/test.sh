#!/usr/bin/env bash
# Compiles the package and runs its tests. Needs bin/clawd.
set -euo pipefail
cd "$(dirname "$0")/.."

PATH=$(scripts/install.sh):$PATH
export OPENCLAW_CLAWD_BIN=${OPENCLAW_CLAWD_BIN:-$PWD/../../bin/clawd}

npx tsc
npx tsc -p tsconfig.build.json
node --test --test-concurrency=2 --test-force-exit --test-timeout=120000 "$@" .build/test/*.test.js
# The client alone, on the oldest supported Node.js.
"$(scripts/node.sh 20.20.2)/node" --test --test-force-exit --test-timeout=120000 .build/test/{client,outage,edge,vectors,transport}.test.js
# The newest Node.js has another interface to its dispatcher.
"$(scripts/node.sh 26.15.1)/node" --test --test-force-exit --test-timeout=120000 .build/test/{contract,transport}.test.js
