# `make help-all` lists the targets. `make test` needs only Go, git and curl. Other targets install what else they need, except a
# C compiler for the race detector: pinned Go and Python tools into .tools/, and Debian packages if a command is missing.

SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory

GO       ?= go

# Every build uses this Go, which any Go since 1.21 downloads by itself. A dependency of Pebble does
# not compile with a Go that it does not know yet, and an older Go lacks security fixes.
# `make GOTOOLCHAIN=local` chooses another one. The environment does not, because the images of Go
# and actions/setup-go set the variable there.
export GOTOOLCHAIN := go1.26.8
ifeq ($(shell GOTOOLCHAIN=$(GOTOOLCHAIN) $(GO) env GOVERSION),)
ifneq ($(filter release,$(MAKECMDGOALS)),)
$(error a release needs $(GOTOOLCHAIN), which could not be downloaded)
endif
$(warning $(GOTOOLCHAIN) could not be downloaded, so make uses the installed Go)
GOTOOLCHAIN := local
endif

VERSION  ?= $(shell tools/version.sh)
# The commit and whether the tree had changes come from -buildvcs.
LDFLAGS  := -s -w -X github.com/openclaw/clawd/internal/buildinfo.version=$(VERSION)

GOLANGCI_VERSION := v2.15.0
GOLANGCI = $$(tools/tool.sh golangci-lint github.com/golangci/golangci-lint/v2/cmd/golangci-lint $(GOLANGCI_VERSION))

# The go command compiles every package once more for each combination of these settings, which takes minutes of processor
# time on a new machine. So everything but the race detector, which needs cgo, uses those of the released binary.
export CGO_ENABLED ?= 0
export GOFLAGS     := $(filter-out -trimpath,$(GOFLAGS)) -trimpath

# Tests with real processes.
E2E     := test/e2e tools/demo test/cluster
LEDGER  := test/ledger
NETNS   := test/netns
CHAOS   := test/chaos
DOC     := test/docs
OBSERVE := test/observability
ABUSE   := test/abuse
UI      := test/console
GATEWAY := test/gateways
RELEASE := tools/release
# The load generator and the measurements that use it compile only on Linux. The boot scripts of AWS need its tools.
NOT_HERE := $(if $(filter Linux,$(shell uname)),,bench/load bench/run bench/surge terraform/test/boot)
note_not_here = [ -z "$(NOT_HERE)" ] || echo "NOT TESTED, because they need Linux: $(NOT_HERE)"
# Tests that explore many schedules in virtual time.
SIMS    := test/sim test/crash test/accuracy test/scenes internal/cli/replay
# Packages that are called concurrently, and those under them that are not.
RACE    := node api client sidecar storage test/faults internal/core internal/feature internal/cluster internal/service internal/protocol \
	internal/cli/standalone internal/fastpath internal/readloop internal/holdstream internal/task internal/listener internal/network \
	internal/waiting internal/report internal/connlimit internal/gcpacer internal/memlimit
SERIAL  := internal/core/antientropy internal/feature/claim internal/core/hold internal/core/refill internal/core/rights

MODULE   := github.com/openclaw/clawd
# The first use lists the packages, and keeps the result for later uses.
all_pkgs  = $(eval all_pkgs := $(or $(shell GOTOOLCHAIN=$(GOTOOLCHAIN) $(GO) list ./...),$(error go list ./... failed)))$(all_pkgs)
# $(call under,DIRECTORIES): the packages in these directories, of those that exist.
under     = $(filter $(foreach d,$(1),$(MODULE)/$(d) $(MODULE)/$(d)/%),$(all_pkgs))
unit_pkgs = $(filter-out $(call under,$(E2E) $(LEDGER) $(NETNS) $(CHAOS) $(DOC) $(UI) $(ABUSE) $(OBSERVE) $(GATEWAY) $(RELEASE) $(NOT_HERE)),$(all_pkgs))

# Property tests repeat the same cases, so a failure is caused by the change; `make properties` draws new ones.
export RAPID_SEED ?= 1

# A test binary that runs longer hangs, even on a slow and busy machine.
TIMEOUT   ?= 40m
FUZZTIME  ?= 60s
CHECKS    ?= 10000
BENCH     ?= .
BENCHARGS ?=
DEMOARGS  ?=
SDKARGS   ?=
SURGEARGS ?=
CHAOSARGS ?=
MUTANTSARGS ?=
CRASHARGS ?=
SCHEDULES ?= 100
DURATION  ?= 60s
SEED      ?=

##@ Use

.PHONY: help help-all build install run demo
help: ## Print the main targets
	@echo "usage: make TARGET"
	@$(MAKE) help-all | grep -E '^  (help-all|build|install|run|demo|quick|test|ci|release-check|fmt|lint|bench|clean) '

help-all: ## Print all targets
	@awk 'BEGIN { FS = ":.*## "; print "usage: make TARGET" } \
		/^##@/ { printf "\n%s\n", substr($$0, 5) } \
		/^[a-z0-9-]+:.*## / { printf "  %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: ## Build bin/clawd, one static binary
	@CGO_ENABLED=0 $(GO) build -trimpath -buildvcs=auto -ldflags '$(LDFLAGS)' -o bin/clawd ./cmd/clawd
	@echo "bin/clawd $(VERSION)"

install: ## Install clawd as go install does: into GOBIN, by default ~/go/bin
	@CGO_ENABLED=0 $(GO) install -trimpath -buildvcs=auto -ldflags '$(LDFLAGS)' ./cmd/clawd

run: build ## Build and start one node on 127.0.0.1:8080, data in ./clawd-data
	@exec bin/clawd serve

demo: build ## Three nodes with recorded traffic and a partition; prints a table and fails if a bound is exceeded
	@$(GO) run ./tools/demo $(DEMOARGS)

##@ Check

.PHONY: test release-check vet unit bench-short race-short race properties fuzz-short fuzz fuzz-seeds doc observe-test dashboards e2e chaos-short e2e-full sdk-test sdk-lint sdk-python sdk-typescript sdk-pack sdk-platforms sdk-fastly sdk-mutants sdk-pythons sdk-latest lint fmt check cover
.PHONY: ci stress

# The three tiers, as arguments of tools/steps.sh: quoted lanes run at the same time, and + waits for them. The tests with real
# processes mostly wait, so they run beside those that compute.
TEST_STEPS    := "unit" "e2e doc ledger-short"
CI_STEPS      := "test" \
	+ "sdk-typescript sdk-python sdk-lint ui-lint compat-test" "check ui-short doc-redis sim-short bench-test" \
	+ "race-short e2e-root chaos-short upgrade-test failover-short"
RELEASE_STEPS := "abuse-short api-short" "vet repro license-test cross install-test" \
	+ "mac-test" \
	+ "sdk-guides clients-test" \
	+ "observe-test gateway-test agents-short calls-short providers-check bench-short fuzz-short" "package-short deploy-test aws-test terraform-test" "restart-test" \
	+ "sim sim-store sim-admin sim-operation properties sdk-properties mutants" \
	+ "small-node pools-short year alert-drills recovery-cost ui-test bench-bounds"

# $(call tier,STEPS,NOTES) runs the steps, and then prints the notes, whatever the result.
tier            = status=0; tools/steps.sh $(1) || status=$$?; printf '==> NOT RUN by make $@: %s\n' $(2); exit $$status
step_names      = $(filter-out + test,$(subst ",,$(1)))
CI_NOTE         = '.ci/run (root): $(call step_names,$(CI_STEPS))'
RELEASE_NOTE    = 'make release-check (root): $(call step_names,$(RELEASE_STEPS))'

# The tests use a copy of the binary, which `make run` does not replace, and neither the settings nor the state of the user.
test: build ## The first tier, for any user: unit tests, the manual, and real processes on loopback
	@rm -rf bin/tested bin/test-state
	@cp bin/clawd bin/tested
	@for setting in $${!CLAWD_*}; do unset "$$setting"; done; \
	export TEST_CLAWD_BINARY="$(CURDIR)/bin/tested" XDG_STATE_HOME="$(CURDIR)/bin/test-state"; \
	$(call tier,$(TEST_STEPS),$(CI_NOTE) $(RELEASE_NOTE))

ci: ## The second tier, which .ci/run calls: make test, lint, types, simulators, race detector, SDKs, console, partitions, compatibility (root)
	@$(GO) version
	@$(call tier,$(CI_STEPS),$(RELEASE_NOTE))

release-check: ## The third tier: gateways, real agents, packages, Helm, Terraform, other systems, new seeds, fuzzing, planted bugs (root)
	@$(call tier,$(RELEASE_STEPS),'make test' $(CI_NOTE))

.PHONY: mac-test
mac-test: ## make test with the code for other systems, and under restrictions of macOS; STEP=doc runs one step (root)
	@tools/need.sh zsh=zsh unshare=util-linux ip=iproute2
	@status=0; tools/mac/run.sh $(MAKE) $(STEP) || status=$$?; $(MAKE) build; exit $$status

RUNS ?= 10
STEP ?= test
stress: build ## Repeat make test RUNS (10) times while all processors are busy, and keep the output of each failure; STEP=e2e repeats one step
	@tools/stress.sh $(RUNS) $(STEP)

vet: ## go vet, formatting and an unaltered module: the part of `make check` that needs no other tool
	@unformatted=$$(gofmt -l $$(git ls-files '*.go')); [ -z "$$unformatted" ] || { echo "vet: run make fmt: $$unformatted" >&2; exit 1; }
	@$(GO) vet ./...
	@$(GO) mod tidy -diff

.PHONY: quick
QUICK := crdt ratelimit rating api internal/core internal/feature internal/waiting
quick: ## The core, the service and the API without sockets, in about a minute of processor time
	@$(GO) test -vet=off -short -tags nosockets -timeout $(TIMEOUT) $(call under,$(QUICK)) ./internal/service

# The compiler, the linker and the tests spend less time on garbage. The tests with real processes keep the defaults.
unit sim-short quick: export GOGC ?= 300

# The tests of nodes mostly wait, so more tests and packages run at a time than there are processors. The longest packages start first.
# race-short runs the long forms that -short leaves out.
LONGEST := node cmd/clawd storage sidecar api client
unit: ## Tests of the packages that start no processes, with the seeds of all fuzz targets; not the simulators
	@$(GO) test -vet=off -short -p $$(($$(getconf _NPROCESSORS_ONLN) + 2)) -parallel 8 -timeout $(TIMEOUT) \
		$(addprefix ./,$(LONGEST)) $(filter-out $(call under,$(SIMS) bench),$(unit_pkgs))
	@$(note_not_here)

.PHONY: bench-test
bench-test: ## Tests of the benchmark programs, and of the figures that the manual takes from them
	@$(GO) test -vet=off -timeout $(TIMEOUT) $(filter $(call under,bench),$(unit_pkgs))
	@$(GO) test -C bench/baseline -vet=off ./...
	@$(note_not_here)

bench-short: ## Each Go benchmark once, to check that it works
	@$(GO) test -timeout $(TIMEOUT) -run '^$$' -bench . -benchtime 1x $(unit_pkgs)

race race-short: export CGO_ENABLED = 1
race-short: ## Tests of the concurrent packages under the race detector
	@$(GO) test -vet=off -p 3 -parallel 4 -timeout $(TIMEOUT) -race $(filter-out $(call under,$(SERIAL)),$(call under,$(RACE)))

race: ## All unit tests under the race detector
	@$(GO) test -timeout $(TIMEOUT) -race $(unit_pkgs)

properties: ## Property tests with new random cases, CHECKS (10000) per property; a failure prints its seed
	@RAPID_SEED=0 RAPID_CHECKS=$(CHECKS) $(GO) test -count=1 -timeout 0 $$($(GO) list -f '{{.ImportPath}} {{.TestImports}} {{.XTestImports}}' ./... | awk '/pgregory.net\/rapid/ { print $$1 }')

fuzz-short: ## Each fuzz target for a second
	@FUZZTIME=700ms FUZZCACHE=none tools/fuzz.sh

fuzz: ## Each fuzz target for FUZZTIME (60s)
	@FUZZTIME=$(FUZZTIME) tools/fuzz.sh

fuzz-seeds: ## Record the seeds in testdata/fuzz again from the traffic of a cluster
	@$(GO) run ./test/fuzzseeds

.PHONY: doc-redis
REDIS_GUIDE := TestPagesDoWhatTheyShow/docs/guide/redis.md
doc: ## Run the commands in the README and under docs/ against real nodes, except those of the guide to Redis
	@tools/need.sh curl=curl
	@$(GO) test -vet=off -count=1 -parallel 4 -timeout $(TIMEOUT) -skip $(REDIS_GUIDE) $(call under,$(DOC))

doc-redis: ## Run the commands of the guide to Redis, which need redis-cli
	@tools/need.sh redis-cli=redis-tools
	@$(GO) test -vet=off -count=1 -timeout $(TIMEOUT) -run $(REDIS_GUIDE) $(call under,$(DOC))

# These tests mostly wait, so more of them run at a time than there are processors.
e2e: ## Real processes on loopback, short form: crashes, joins, runbooks
	@$(GO) test -vet=off -short -count=1 -parallel 8 -timeout $(TIMEOUT) $(call under,$(E2E))

.PHONY: ledger-short
ledger-short: ## The binary keeps what it has confirmed across stops, crashes and restores, short form
	@$(GO) test -vet=off -short -count=1 -parallel 8 -timeout $(TIMEOUT) $(call under,$(LEDGER))

# The files of test/e2e that need root have the build tag root.
.PHONY: e2e-root
root_tests = $(shell grep -l '^//go:build root' test/e2e/*_test.go | xargs sed -n 's/^func \(Test[A-Za-z0-9]*\).*/\1/p' | paste -s -d '|' -)
e2e-root: e2e-tools ## Real processes in namespaces, short form: partitions, mounted volumes, a memory limit (root)
	@$(GO) test -vet=off -short -count=1 -parallel 8 -timeout $(TIMEOUT) $(call under,$(NETNS))
	@$(GO) test -vet=off -short -count=1 -parallel 8 -timeout $(TIMEOUT) -tags root -run '^($(root_tests))$$' ./test/e2e

.PHONY: failover
failover: e2e-tools build ## Nodes and workers fail in each way, 30 minutes (root); updates docs/reference/failures.md
	@$(GO) test -vet=off -count=1 -parallel 1 -timeout 20m -tags root -run AnyOneNodeOfThree ./test/e2e -failover-page $(CURDIR)/docs/reference/failures.md
	@test/callers/run.sh -page $(CURDIR)/docs/reference/failures.md

.PHONY: failover-short
failover-short: build ## What each client loses when nodes and workers fail, 2 minutes (root)
	@test/callers/run.sh -test.short

chaos-short: e2e-tools ## Every fault of `make chaos` for a few seconds (root)
	@$(GO) test -vet=off -short -count=1 -parallel 4 -timeout $(TIMEOUT) $(call under,$(CHAOS))

e2e-full: e2e-tools ## Process tests at full length (root)
	@$(GO) test -timeout 60m -count=1 -tags root $(call under,$(E2E) $(LEDGER) $(NETNS) $(CHAOS))

.PHONY: ui-short ui-test ui-tools ui-pictures ui
UIARGS ?=
ui-short: ui-tools ## Every page of the web console in a headless Chromium: errors, accessibility, permissions
	@$(GO) test -vet=off -short -count=1 -timeout $(TIMEOUT) $(MODULE)/$(UI)

ui-test: ui-tools ## The web console at length: both themes, a phone, every button, 100,000 agents; pictures in test/console/browser/pictures
	@$(GO) test -count=1 -timeout 20m -v $(call under,$(UI)) $(UIARGS)

ui-pictures: ui-tools ## Take the pictures of docs/guide/console.md again
	@$(GO) test -count=1 -timeout 20m $(MODULE)/$(UI) -run TestAPersonWalks -docs $(CURDIR)/docs/pictures

ui: ## Start three nodes with traffic, to look at the web console; stop them with Ctrl-C
	@$(GO) run ./$(UI)/run

# It uses the tools of the TypeScript SDK. Types are checked in the modules that begin with @ts-check.
.PHONY: ui-lint
ui-lint:
	@tools/need.sh node=nodejs npm=npm
	@PATH="$$(sdk/typescript/scripts/install.sh):$(CURDIR)/sdk/typescript/node_modules/.bin:$$PATH"; \
		cd internal/service/console && biome lint --diagnostic-level=warn --error-on-warnings app/js && tsc -p jsconfig.json

ui-tools:
	@tools/need.sh chromium=chromium node=nodejs npm=npm
	@tools/ui-tools.sh

.PHONY: e2e-tools
e2e-tools:
	@tools/need.sh ip=iproute2 nft=nftables setpriv=util-linux strace=strace

.PHONY: abuse abuse-short small-node api-test api-short gosec vulncheck repro
abuse: ## Attacks on a test node, next to a well-behaved client, 7 minutes; updates test/abuse/README.md; ABUSEARGS="-only smuggling"
	@$(GO) test -count=1 -timeout 20m -v $(MODULE)/test/abuse $(or $(ABUSEARGS),-write $(CURDIR)/test/abuse/README.md)

abuse-short: ## The same attacks, short form, without latency limits
	@$(GO) test -count=1 -short -timeout $(TIMEOUT) $(MODULE)/test/abuse

small-node: ## A full node with 512 MiB gets requests at all maximums of size at once, 2 minutes; fails if it takes more memory
	@$(GO) test -run '^$$' -bench AllSizesAtOnce -benchtime 1x -timeout 20m $(MODULE)/test/abuse

APIARGS ?=
api-test: build ## schemathesis against a test node: every response must match openapi.yaml; some minutes; APIARGS="--seed 7"
	@tools/api-test.sh $(APIARGS)

api-short: build ## The examples of openapi.yaml, by schemathesis, against a test node
	@tools/api-test.sh --phases examples

GOVULNCHECK_VERSION := v1.9.0
VULNARGS ?=
vulncheck: ## Known vulnerabilities of the dependencies; needs the Go vulnerability database (VULNARGS="-db URL" for a mirror)
	@check=$$(tools/tool.sh govulncheck golang.org/x/vuln/cmd/govulncheck $(GOVULNCHECK_VERSION)); "$$check" $(VULNARGS) ./...

gosec: ## gosec with the rules and exceptions of .gosec.yml
	@lint=$(GOLANGCI); "$$lint" run --config .gosec.yml ./...

repro: ## Check that builds in two directories give the same static binary
	@tools/repro-test.sh '$(LDFLAGS)'

.PHONY: compat-test
compat-test: ## Compare the stable Go packages, both SDKs and openapi.yaml with the last release
	@tools/need.sh python3=python3 node=nodejs npm=npm
	@tools/compat-test.sh

.PHONY: license-test
license-test: ## Check the licenses of everything in the binary, and the tool that writes a release
	@$(GO) test -timeout $(TIMEOUT) $(call under,$(RELEASE))

OBSERVEARGS ?=
observe-test: ## Dashboards, alerts and metrics, with a real Prometheus that scrapes three nodes under load
	@tools/need.sh prometheus=prometheus promtool=prometheus
	@$(GO) test -C test/observability/grafana -count=1 ./... # -count=1: the test cache does not see changes outside of that module
	@$(GO) test -count=1 -timeout $(TIMEOUT) $(call under,$(OBSERVE)) $(OBSERVEARGS)

.PHONY: gateway-test
gateway-test: ## The listeners for other protocols, with real client libraries and gateways
	@$(GO) test -count=1 -timeout $(TIMEOUT) $(call under,$(GATEWAY))

.PHONY: recording
recording: build ## Record Claude Code under clawd run against a mock, and draw the README's picture of it (root)
	@tools/need.sh node=nodejs npm=npm python3=python3 unshare=util-linux ip=iproute2
	@tools/recording/run.sh

.PHONY: version
version: ## Copy the newest release of CHANGELOG.md into the binary, the Helm chart, the image tags and both SDKs
	@$(GO) test ./internal/buildinfo -count=1 -run TestEveryPartHasTheVersionOfTheChangelog -update

.PHONY: reference
reference: ## Write docs/reference from the commands, the contract and the metrics of running nodes
	@$(GO) test ./cmd/clawd ./internal/service/console/reference -count=1 -run TestTheReference -update
	@$(MAKE) observe-test OBSERVEARGS=-write

dashboards: ## Write deploy/grafana, and the copies of dashboards and alerts in the Helm chart
	@$(GO) run ./tools/dashboards/write

sdk-test: sdk-python $(if $(SDKARGS),,sdk-typescript sdk-lint) ## The Python and TypeScript SDKs: lint, types, and tests against real nodes; SDKARGS="-k outage" selects tests of the Python SDK

sdk-python: build
	@tools/need.sh prometheus=prometheus promtool=prometheus openssl=openssl python3=python3 node=nodejs
	@sdk/python/scripts/venv.sh
	@sdk/python/scripts/test.sh $(SDKARGS)

.PHONY: sdk-properties
sdk-properties: ## The property tests of the Python SDK with new random cases
	@HYPOTHESIS_PROFILE=random $(MAKE) sdk-python SDKARGS="-m hypothesis"

sdk-lint:
	@tools/need.sh python3=python3 node=nodejs npm=npm
	@sdk/python/scripts/venv.sh
	@sdk/python/scripts/lint.sh
	@sdk/typescript/scripts/lint.sh

sdk-typescript: build
	@tools/need.sh node=nodejs npm=npm
	@sdk/typescript/scripts/test.sh

sdk-pack: sdk-typescript ## The npm package of the TypeScript SDK, in dist/
	@mkdir -p dist && cd sdk/typescript && npm pack --silent --pack-destination ../../dist

.PHONY: clients-test
clients-test: build ## Clients generated from openapi.yaml for Java, Go and Python, and the programs of the guide to a login
	@tools/need.sh python3=python3 node=nodejs npm=npm javac=default-jdk-headless mvn=maven
	@test/clients/run.sh $(SDKARGS)

.PHONY: sdk-guides
sdk-guides: build ## Guides with real programs: installation with npm 11 and 12, OpenClaw in its three ways, the Worker in workerd (root)
	@tools/need.sh node=nodejs npm=npm unshare=util-linux ip=iproute2 openssl=openssl
	@sdk/typescript/scripts/guides.sh openclaw run workerd

sdk-platforms: sdk-guides ## The TypeScript SDK on every platform: those of sdk-guides, and Node.js, Deno and Bun (root)
	@sdk/typescript/scripts/platforms.sh

sdk-fastly: build ## The example for Fastly Compute, with Fastly's compiler and local runtime, which the first run builds (cargo)
	@tools/need.sh node=nodejs npm=npm
	@sdk/typescript/scripts/fastly.sh

sdk-mutants: build ## Plant known bugs in both SDKs, one at a time; their tests must catch each
	@tools/need.sh python3=python3 node=nodejs npm=npm
	@sdk/python/scripts/venv.sh
	@PATH="$$(sdk/typescript/scripts/install.sh):$$PATH" sdk/mutants.py

sdk-pythons: build ## The tests of the Python SDK under every supported Python that this machine has
	@tools/need.sh prometheus=prometheus promtool=prometheus openssl=openssl
	@sdk/python/scripts/pythons.sh $(SDKARGS)

sdk-latest: build ## The tests of the Python SDK with the newest releases of the frameworks, LiteLLM's proxy included; SDKARGS="-k litellm"
	@tools/need.sh prometheus=prometheus promtool=prometheus openssl=openssl
	@sdk/python/scripts/latest.sh $(SDKARGS)

lint: ## golangci-lint with the rules of .golangci.yml
	@lint=$(GOLANGCI); "$$lint" run ./... && cd bench/baseline && "$$lint" run --config ../../.golangci.yml ./...

fmt: ## Format the code as golangci-lint requires
	@lint=$(GOLANGCI); "$$lint" fmt ./...

check: lint scripts-lint workflows-lint ## Lint Go, scripts and workflows; check that modules are tidy and unaltered
	@$(GO) mod tidy -diff
	@$(GO) -C bench/baseline mod tidy -diff
	@$(GO) -C test/observability/grafana mod tidy -diff
	@$(GO) mod verify

.PHONY: scripts-lint workflows-lint
# The Python files that have no settings of their own. The scripts in terraform/modules are checked as rendered, by terraform-check.
PYTHON_SCRIPTS := deploy/helm/test deploy/gateway/test terraform/test/apply tools/check_sidecar_examples.py tools/recording test/clients test/callers bench/clients/caller.py
scripts-lint:
	@tools/need.sh python3=python3 shellcheck=shellcheck
	@shellcheck $$(git ls-files '*.sh' ':!terraform/modules') .ci/run terraform/credentials
	@ruff=$$(tools/pytool.sh ruff 0.17.8 ruff==0.17.8)/bin/ruff; \
		"$$ruff" check --quiet --no-cache --config deploy/ruff.toml $(PYTHON_SCRIPTS) && \
		"$$ruff" format --check --quiet --no-cache --config deploy/ruff.toml $(PYTHON_SCRIPTS)

ACTIONLINT_VERSION := v1.7.12
workflows-lint:
	@tools/need.sh shellcheck=shellcheck
	@lint=$$(tools/tool.sh actionlint github.com/rhysd/actionlint/cmd/actionlint $(ACTIONLINT_VERSION)); "$$lint" .github/workflows/*.yml

# A test counts for every package that it executes, so moving a test does not change the result.
product_pkgs = $(filter-out $(call under,test tools bench),$(all_pkgs))
cover: ## Statement coverage of the product by the unit tests and the simulators; writes coverage/index.html
	@mkdir -p coverage
	@$(GO) test -vet=off -parallel 8 -timeout $(TIMEOUT) -coverpkg "$$(echo $(product_pkgs) | tr ' ' ,)" -coverprofile coverage/cover.out \
		$(unit_pkgs) | sed 's/[[:space:]]coverage: .*//'
	@$(GO) tool cover -html=coverage/cover.out -o coverage/index.html
	@$(GO) tool cover -func=coverage/cover.out | tail -1

##@ Measure

.PHONY: bench bench-neighbour scale bench-go soak chaos sim accuracy mutants crash
sim: ## The cluster simulator with new seeds for DURATION (60s); SEED=n explains one schedule; SIMARGS="-workers 2"
	@$(GO) build -o bin/sim ./test/sim/run
	@GODEBUG=asyncpreemptoff=1 bin/sim $(if $(SEED),-seed $(SEED),-duration $(DURATION)) -commit "$$(git describe --always --dirty 2>/dev/null)" $(SIMARGS)

.PHONY: sim-store sim-short
STORE_SIM = $(GO) test -count=1 -timeout 0 -v $(MODULE)/test/sim/store -run NoSchedule
sim-store: ## The simulator of the store with new seeds for DURATION (60s); SEED=n tells one schedule
	@$(STORE_SIM) $(if $(SEED),-story $(SEED),-duration $(DURATION))

.PHONY: sim-admin
sim-admin: ## The simulator of administration with new seeds for DURATION (60s); SEED=n tells one schedule
	@$(GO) test -count=1 -timeout 0 -v $(MODULE)/test/sim/admin -run NoSchedule $(if $(SEED),-story $(SEED),-duration $(DURATION))

.PHONY: sim-operation
sim-operation: ## Histories of outages, lost disks and wrong clocks with new seeds for DURATION (60s); SEED=n tells one history
	@$(GO) test -count=1 -timeout 0 -v $(MODULE)/test/sim/operation -run NoSchedule $(if $(SEED),-story $(SEED),-duration $(DURATION))

.PHONY: sim-whole bench-regions
SEEDS ?= 20
sim-whole: ## Whole nodes in drawn regions, in virtual time, with SEEDS (20) new seeds; SEED=n runs one
	@$(GO) test -vet=off -count=1 -timeout 0 -v $(MODULE)/test/sim/whole -run Generated \
		$(if $(SEED),-first $(SEED) -seeds 1,-first $$(date +%s) -seeds $(SEEDS))

bench-regions: build ## Three regions beside a central Redis and a Redis in each, 5 minutes (root); updates docs/operate/regions.md
	@tools/need.sh redis-server=redis-server ip=iproute2
	@$(GO) run ./bench/regions $(or $(BENCHARGS),-write docs/operate/regions.md)

sim-short: ## The simulators and the crash tests with fixed seeds
	@$(GO) test -vet=off -timeout $(TIMEOUT) $(call under,$(SIMS))

mutants: ## Plant known bugs, one at a time; the simulator, the crash tests or a named test must catch each; MUTANTSARGS="-only NAME -detail"
	@$(GO) run ./test/mutant/run $(MUTANTSARGS)

crash: ## Crash and disk-fault tests of replicas, SCHEDULES (100) per test
	@$(GO) test -count=1 -timeout 0 ./test/crash -schedules $(SCHEDULES) $(CRASHARGS)

accuracy: ## Distance of a cluster from one central limiter, in virtual time; updates test/chaos/README.md
	@$(GO) run ./test/accuracy/run -write test/chaos/README.md

chaos: e2e-tools ## Every fault on real clusters, 22 minutes (root); CHAOSARGS="-write test/chaos/README.md" updates its table, -only NAME selects
	@$(GO) run ./test/chaos/run $(CHAOSARGS)

bench: build ## Real load on clawd and other servers, an hour; BENCHARGS="-only NAME -write" selects parts and updates bench/README.md
	@tools/need.sh wrk=wrk redis-server=redis-server ip=iproute2 nft=nftables
	@$(GO) run ./bench/run $(BENCHARGS)

.PHONY: bench-bounds
bench-bounds: ## Fail if a core benchmark breaks a bound, 5 minutes on a quiet machine; make bench BENCHARGS=-goals checks all
	@$(MAKE) bench BENCHARGS="-goals -only consume,denials,batch,crash,sync"

.PHONY: bench-checkpoints
bench-checkpoints: build ## The disk of a LangGraph chat beside LangGraph's saver for PostgreSQL; fails above 1.2 times as much
	@venv=$$(tools/pytool.sh postgres-saver 3.3.1 langgraph==1.3.6 langgraph-checkpoint-postgres==3.3.1 'psycopg[binary]==3.3.11' httpx2==2.18.1); \
		pg_ctl=$$(tools/conda-tool.sh pg_ctl postgresql 17); \
		OPENCLAW_CLAWD_BIN=bin/clawd PYTHONPATH=sdk/python/src "$$venv/bin/python" sdk/python/scripts/checkpoints.py "$$pg_ctl"

soak: build ## Three nodes under steady load for DURATION (30m); fails if memory, descriptors or disk usage grow
	@tools/need.sh wrk=wrk
	@$(GO) run ./bench/run -goals -only soak -soak $(if $(filter file,$(origin DURATION)),30m,$(DURATION)) $(BENCHARGS)

bench-neighbour: build ## Effect of a tenant at 50 times its quota on another one; fails above 20 % of p99; updates test/abuse/README.md
	@$(GO) run ./bench/run -goals -only neighbour -write $(BENCHARGS)
	@$(GO) test -short -run '^$$' -bench NeighbourAtEachLimit -benchtime 3x -timeout 20m $(MODULE)/test/abuse

scale: build ## A million agents on one node: memory, speed, restart; fails when a goal is missed. SCALEARGS="-many 10000000" only prints
	@tools/need.sh wrk=wrk
	@$(GO) run ./bench/run -goals -only agents $(SCALEARGS)

BENCHSTAT_VERSION := v0.0.0-20260908200009-22c9c6c9d4da

bench-go: ## Go benchmarks of the hot packages, compared with bench/baseline.txt; BENCH=pattern; BENCHARGS=-update writes a new baseline
	@stat=$$(tools/tool.sh benchstat golang.org/x/perf/cmd/benchstat $(BENCHSTAT_VERSION)); \
		$(GO) run ./bench/gobench -benchstat "$$stat" -bench '$(BENCH)' $(BENCHARGS)

.PHONY: bench-surge reach model
reach: build ## Goals of adaptive refill, by clawd replay, a minute; REACHARGS="-v" prints the commands, -write updates bench/refill.md
	@$(GO) run ./bench/reach $(REACHARGS)

bench-surge: ## A surge through a real node to a real downstream service, 40 minutes; updates bench/refill.md; SURGEARGS="-duration 60s" only prints
	@tools/need.sh wrk=wrk
	@$(GO) run ./bench/surge $(or $(SURGEARGS),-write)

include deploy/deploy.mk terraform/terraform.mk internal/catalog/catalog.mk test/agents/agents.mk test/soak/soak.mk test/calls/calls.mk bench/pools/pools.mk test/ledger/ledger.mk

# The trace of the coding assistant is not used for training, so that it can validate the model.
TRAINING := testdata/traces/azure_llm_2023_conv_1s.csv.gz testdata/traces/servegen_msmall_agents_1s.csv.gz
model: ## Train the initial weights of the refill model, which are part of the binary, from testdata/traces
	@$(GO) run ./tools/refilltrain -o $(or $(MODEL),mlrefill/prior.json) $(TRAINING)

TENSORFLOW_VERSION := 2.21.0
.PHONY: refill-network
refill-network: ## Train the dense network that the tests read, with TensorFlow; the bytes differ between machines
	@venv=$$(tools/pytool.sh tensorflow $(TENSORFLOW_VERSION) tensorflow-cpu==$(TENSORFLOW_VERSION)); \
		"$$venv/bin/python" mlrefill/train/dense.py $(TRAINING) -o internal/tflite/testdata/dense.tflite

##@ Tidy up

.PHONY: clean
clean: ## Remove the results of builds, tests and benchmarks; keeps .tools/ and the data of nodes
	@rm -rf bin coverage dist bench/results sdk/typescript/{dist,.build}
