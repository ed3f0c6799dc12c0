# The targets for test/calls; included by the Makefile.

##@ Check the rules for model calls

.PHONY: calls-short calls-test calls-cpu calls-tools calls-lint providers-check
CALLSARGS ?=
calls-short: build calls-tools ## 300 generated calls get equal refusals and bills through the sidecar and both SDKs; the SDKs of the last release keep a cap (root)
	@test/calls/run.sh short $(CALLSARGS)

calls-test: build calls-tools ## The same with 10,000 calls, a new row of the catalogue, and the quickstarts of eight clients (root); CALLSARGS="--seed 7"
	@test/calls/run.sh full --calls 10000 $(CALLSARGS)

calls-cpu: build calls-tools ## Processor time of the sidecar for a call of 400 KB, as a ratio to the last release (root)
	@test/calls/run.sh cpu

providers-check: build ## What clawd run does with each host and route in the newest SDKs of seven providers; fails on a gap (root)
	@tools/need.sh python3=python3 openssl=openssl unshare=util-linux ip=iproute2
	@test/calls/providers/run.sh

calls-tools:
	@tools/need.sh node=nodejs npm=npm python3=python3 git=git unshare=util-linux ip=iproute2

check: calls-lint
calls-lint:
	@tools/need.sh python3=python3
	@ruff=$$(tools/pytool.sh ruff 0.17.8 ruff==0.17.8)/bin/ruff; \
		"$$ruff" check --quiet --no-cache test/calls && "$$ruff" format --check --quiet --no-cache test/calls
	@venv=$(PRICE_LINTERS); "$$venv/bin/mypy" --strict --ignore-missing-imports --no-error-summary --cache-dir /dev/null test/calls/providers
