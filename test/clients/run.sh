#!/usr/bin/env bash
# Installs the generators and both SDKs, and runs the tests of this directory. Needs bin/clawd.
#   test/clients/run.sh [OPTIONS OF pytest]
set -euo pipefail
cd "$(dirname "$0")/../.."

generator=7.27.0
python_generator=0.29.0

export OPENCLAW_CLAWD_BIN=$PWD/bin/clawd
export PYTHONPATH=$PWD/sdk/python/src
export GENERATOR_JAR=$PWD/.tools/openapi-generator/openapi-generator-cli-$generator.jar
if [ ! -e "$GENERATOR_JAR" ]; then
	mvn -B -q dependency:copy "-Dartifact=org.openapitools:openapi-generator-cli:$generator" \
		"-DoutputDirectory=$(dirname "$GENERATOR_JAR")"
fi
GENERATOR_VENV=$(tools/pytool.sh openapi-python-client $python_generator openapi-python-client==$python_generator)
export GENERATOR_VENV

sdk/python/scripts/venv.sh
PATH=$(sdk/typescript/scripts/install.sh):$PATH:$GENERATOR_VENV/bin
(cd sdk/typescript && npx tsc -p tsconfig.build.json)
sdk/python/.venv/bin/pytest -q -p no:cacheprovider -p no:asyncio test/clients "$@"
