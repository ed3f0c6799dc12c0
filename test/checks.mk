# The checks of the Go code and of the binary; included by the Makefile.

# Tests that start real processes, or need other programs. They have the build tag system, so a plain `go test ./...` leaves them out.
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
	internal/cli/standalone internal/net internal/platform/task internal/platform/report internal/platform/gcpacer \
	internal/platform/memlimit
SERIAL  := internal/core/antientropy internal/feature/claim internal/core/hold internal/core/refill internal/core/rights \
	internal/net/pki internal/service/sizing

MODULE   := github.com/openclaw/clawd
# The first use lists the packages, and keeps the result for later uses.
all_pkgs  = $(eval all_pkgs := $(or $(shell GOTOOLCHAIN=$(GOTOOLCHAIN) $(GO) list -tags system ./...),$(error go list ./... failed)))$(all_pkgs)
# $(call under,DIRECTORIES): the packages in these directories, of those that exist.
under     = $(filter $(foreach d,$(1),$(MODULE)/$(d) $(MODULE)/$(d)/%),$(all_pkgs))
unit_pkgs = $(filter-out $(call under,$(E2E) $(LEDGER) $(NETNS) $(CHAOS) $(DOC) $(UI) $(ABUSE) $(OBSERVE) $(GATEWAY) $(RELEASE) $(NOT_HERE)),$(all_pkgs))

# Property tests repeat the same cases, so a failure is caused by the change.
export RAPID_SEED ?= 1

# $(call tags,TAG): the flag for the build tag system, a further one, and those of GOFLAGS, which the flag would otherwise replace.
comma := ,
tags   = -tags=$(subst $() ,$(comma),$(strip system $(1) $(patsubst -tags=%,%,$(filter -tags=%,$(GOFLAGS)))))
GOTEST = $(GO) test -vet=off -timeout $(TIMEOUT) $(call tags)
NEED_NAMESPACES = tools/need.sh ip=iproute2 nft=nftables setpriv=util-linux strace=strace
NEED_BROWSER    = tools/need.sh chromium=chromium node=nodejs npm=npm && tools/ui-tools.sh
NEED_AGENTS     = tools/need.sh node=nodejs npm=npm python3=python3 curl=curl git=git make=make openssl=openssl unshare=util-linux \
	ip=iproute2 mount=mount tmux=tmux zsh=zsh fish=fish setpriv=util-linux

##@ Check the code

lint: ## Lint, formatting and types of all languages; PART=go selects a part of tools/lint.sh. long: go vet and gosec
	@tools/lint.sh $(or $(PART),$(if $(FORM),vet gosec))

compat-test: ## Compare the stable Go packages, both SDKs and openapi.yaml with the last release
	@tools/need.sh python3=python3 node=nodejs npm=npm
	@tools/compat-test.sh

# The compiler, the linker and the tests spend less time on garbage. The tests with real processes keep the defaults.
core-test unit sim: export GOGC ?= 300

# go test prints the results in this order, so the quick packages come first.
CORE := crdt ratelimit mlrefill storage internal/core/bucket internal/core/escrow internal/core/hold api node
core-test: ## The part of make unit that tests the libraries, the limiter, the REST API and the node
	@echo "compiling and testing $(words $(CORE)) packages: $(CORE)"
	@$(GOTEST) -short -parallel 8 $(addprefix ./,$(CORE))

# Many tests mostly wait, so more tests and packages run at a time than there are processors. The longest packages start first.
# make race runs the long forms that -short leaves out.
LONGEST := node cmd/clawd storage sidecar api client
CHECKS  ?= 10000
unit: ## Tests beside the code, with the seeds of all fuzz targets. search: CHECKS (10000) new cases for each property
ifeq ($(FORM),search)
	@RAPID_SEED=$(FIRST_SEED) RAPID_CHECKS=$(CHECKS) $(GOTEST) -count=1 \
		$$($(GO) list -f '{{.ImportPath}} {{.TestImports}} {{.XTestImports}}' ./... | awk '/pgregory.net\/rapid/ { print $$1 }')
else
	@$(GOTEST) $(short) -p $$(($$(getconf _NPROCESSORS_ONLN) + 2)) -parallel 8 \
		$(addprefix ./,$(LONGEST)) $(filter-out $(call under,$(SIMS) bench),$(unit_pkgs))
	@$(note_not_here)
endif

race: export CGO_ENABLED = 1
race: ## Tests of the concurrent packages under the race detector. long: of all packages
	@$(GOTEST) -p 3 -parallel 4 -race $(if $(FORM),$(unit_pkgs),$(filter-out $(call under,$(SERIAL)),$(call under,$(RACE))))

fuzz: ## 2,000 inputs for each fuzz target. long: for FUZZTIME (60s)
	@$(if $(short),FUZZTIME=$(or $(FUZZTIME),2000x) FUZZCACHE=none) tools/fuzz.sh

DURATION ?= 60s
sim: ## The simulators; PART=store selects a part of tools/sim.sh, and SEED=n explains one schedule. long: more seeds. search: new ones for DURATION (60s)
ifeq ($(FORM)$(PART)$(SEED),)
	@$(GOTEST) $(call under,$(SIMS))
else
	@FORM=$(FORM) SEED=$(SEED) SEEDS=$(SEEDS) FIRST_SEED=$(FIRST_SEED) DURATION=$(DURATION) tools/sim.sh "$(PART)" $(SIMARGS)
endif

SCENEARGS ?= -first 910001 -scenes 1000
scenes: ## Learned limits beside no adaptation and the best static limit, in about 1,000 generated scenes of each kind, 13 minutes; SCENEARGS="-first 17 -scenes 1 -trace"
	@GOGC=400 $(GO) test -vet=off -count=1 -v -timeout $(TIMEOUT) ./test/scenes -run TestGeneratedScenes $(SCENEARGS)

reach: build ## Goals of adaptive refill, by clawd replay; REACHARGS="-v" prints the commands, -write updates bench/refill.md
	@$(GO) run ./bench/reach $(REACHARGS)

mutants: ## Plant known bugs, one at a time; the simulator, the crash tests or a named test must catch each; MUTANTSARGS="-only NAME -detail"
	@$(GO) run ./test/mutant/run $(MUTANTSARGS)

bench-test: ## Tests of the benchmark programs, and of the figures that the manual takes from them. long: each Go benchmark once
ifeq ($(FORM),long)
	@$(GOTEST) -run '^$$' -bench . -benchtime 1x $(unit_pkgs)
else
	@$(GOTEST) $(filter $(call under,bench),$(unit_pkgs))
	@$(GO) test -C bench/baseline -vet=off ./...
endif
	@$(note_not_here)

##@ Check the binary

REDIS_GUIDE := TestPagesDoWhatTheyShow/docs/guide/redis.md
doc: ## Run the commands in the README and under docs/ against real nodes, except those of the guide to Redis
	@tools/need.sh curl=curl
	@$(GOTEST) -count=1 -parallel 4 -skip $(REDIS_GUIDE) $(call under,$(DOC))
	@tools/manual-words.sh

doc-redis: ## Run the commands of the guide to Redis, which need redis-cli
	@tools/need.sh redis-cli=redis-tools
	@$(GOTEST) -count=1 -run $(REDIS_GUIDE) $(call under,$(DOC))

# The short forms mostly wait, so more of them run at a time than there are processors.
PROCESS_TEST = $(GOTEST) -count=1 $(if $(short),-short -parallel 8)
e2e: ## Real processes on loopback: crashes, joins, runbooks. long: at full length
	@$(PROCESS_TEST) $(call under,$(E2E))

smoke-test: ## The parts of make doc and make e2e that run the commands of the README, and kill one of three real nodes
	@tools/need.sh curl=curl
	@$(PROCESS_TEST) -v -run '^TestKillNineUnderLoad|^TestPagesDoWhatTheyShow$$/^README' ./test/e2e ./$(DOC)

# The files of test/e2e that need root have the build tag root.
root_tests = $(shell grep -l '^//go:build system && root' test/e2e/*_test.go | xargs sed -n 's/^func \(Test[A-Za-z0-9]*\).*/\1/p' | paste -s -d '|' -)
e2e-root: ## Real processes in namespaces: partitions, mounted volumes, a memory limit (root). long: at full length
	@$(NEED_NAMESPACES)
	@$(PROCESS_TEST) $(call under,$(NETNS))
	@$(PROCESS_TEST) $(call tags,root) -run '^($(root_tests))$$' ./test/e2e

# The tests with the build tag accidents take minutes.
ACCIDENTS  = $(GOTEST) -count=1 $(call tags,accidents) ./test/ledger
YEARS     ?= 4
HISTORIES ?= 10
ledger: ## The binary keeps what it has confirmed. long: YEARS (4) years of accidents, and each alert (root). search: the cost of a recovery
ifeq ($(FORM),long)
	@tools/need.sh prometheus=prometheus strace=strace prlimit=util-linux
	@$(ACCIDENTS) -parallel 5 -run 'TestAYear|TestGenerated' -years $(YEARS) -histories $(HISTORIES) $(YEARARGS)
	@$(ACCIDENTS) -parallel 3 -run TestEachAlert -v
else ifeq ($(FORM),search)
	@$(ACCIDENTS) -run TestCostFollows -v
else
	@$(PROCESS_TEST) $(call under,$(LEDGER))
endif

failover: build ## What each client loses when nodes and workers fail (root). long: 30 minutes; updates docs/reference/failures.md. search: a new seed
ifeq ($(FORM),long)
	@$(NEED_NAMESPACES)
	@$(PROCESS_TEST) -parallel 1 $(call tags,root) -run AnyOneNodeOfThree ./test/e2e -failover-page $(CURDIR)/docs/reference/failures.md
	@test/callers/run.sh -page $(CURDIR)/docs/reference/failures.md
else
	@test/callers/run.sh -test.short $(if $(FORM),-seed $(FIRST_SEED))
endif

chaos: ## Every fault on real clusters (root). long: 22 minutes; CHAOSARGS="-write test/chaos/README.md" updates its table, -only NAME selects
	@$(NEED_NAMESPACES)
ifeq ($(FORM)$(CHAOSARGS),)
	@$(GOTEST) -short -count=1 -parallel 4 $(call under,$(CHAOS))
else
	@$(GO) run ./test/chaos/run $(CHAOSARGS)
endif

abuse: ## Attacks on a test node. long: with latency limits; updates test/abuse/README.md. search: all maximums of size at once, in 512 MiB
ifeq ($(FORM),long)
	@$(GOTEST) -count=1 -v ./$(ABUSE) $(or $(ABUSEARGS),-write $(CURDIR)/test/abuse/README.md)
else ifeq ($(FORM),search)
	@$(GOTEST) -run '^$$' -bench AllSizesAtOnce -benchtime 1x ./$(ABUSE)
else
	@$(GOTEST) -count=1 -short ./$(ABUSE) $(ABUSEARGS)
endif

api-test: build ## schemathesis sends the examples of openapi.yaml, and each response must match. search: generated requests
	@tools/api-test.sh $(if $(FORM),--seed $(FIRST_SEED),--phases examples --seed 1) $(APIARGS)

ui-test: ## Every page of the web console in a headless Chromium. long: both themes, a phone, every button, 100,000 agents
	@$(NEED_BROWSER)
	@$(GOTEST) -count=1 $(if $(short),-short ./$(UI),-v $(call under,$(UI))) $(UIARGS)

observe-test: ## Dashboards, alerts and metrics, with a real Prometheus that scrapes three nodes under load
	@tools/need.sh prometheus=prometheus promtool=prometheus
	@$(GO) test -C test/observability/grafana -count=1 ./... # -count=1: the test cache does not see changes outside of that module
	@$(GOTEST) -count=1 $(call under,$(OBSERVE)) $(OBSERVEARGS)

gateway-test: ## The listeners for other protocols, with real client libraries and gateways
	@$(GOTEST) -count=1 $(call under,$(GATEWAY))

FRAMEWORKS   = frameworks crewai ai-sdk grpc litellm
USUAL_AGENTS = (task and claude-environment) or (cap and claude-file) or fixed_address or tunnel_serves or test_control
agents-test: build ## Claude Code, git, npm and curl under clawd run, and seven frameworks (root). long: eight agents and llama.cpp, 4 GB; AGENTSARGS="-k codex"
	@$(NEED_AGENTS)
	@cd sdk/typescript && PATH="$$(scripts/install.sh):$$PATH" npx tsc -p tsconfig.build.json
ifeq ($(FORM),long)
	@test/agents/run.sh "claude gemini codex opencode cline openclaw aider aws-sdk mocks llama $(FRAMEWORKS)" $(AGENTSARGS)
else
	@test/agents/run.sh "claude $(FRAMEWORKS)" -q -k "$(USUAL_AGENTS) or test_frameworks" $(AGENTSARGS)
endif

budget-test: build ## The README's budget for agents, with its commands and its program: 300 mixed runs in each scene (root). long: 5,000
	@tools/need.sh python3=python3 openssl=openssl unshare=util-linux ip=iproute2 mount=mount
	@AGENTS_TESTS=test/agents/laws.py test/agents/run.sh "" -q -rP --show-capture=stdout $(if $(FORM),--runs 5000) $(AGENTSARGS)

calls-test: build ## The sidecar and both SDKs refuse and bill the same 300 calls (root). long: 10,000 calls. search: the routes in the providers' newest SDKs
	@tools/need.sh node=nodejs npm=npm python3=python3 git=git openssl=openssl unshare=util-linux ip=iproute2
ifeq ($(FORM),search)
	@test/calls/providers/run.sh
	@test/calls/run.sh cpu
else
	@test/calls/run.sh $(if $(FORM),full --calls 10000,short) $(CALLSARGS)
endif

prices-check: build ## Check that the table follows from its sources, and compare a node's charges with both libraries
	@venv=$(PRICE_LISTS); "$$venv/bin/python" -B internal/catalog/tools/generate.py internal/catalog/prices.tsv --check && \
		"$$venv/bin/python" -B internal/catalog/tools/factors.py internal/catalog/factors.tsv --check && \
		"$$venv/bin/python" -B internal/catalog/tools/compare.py bin/clawd

STEP ?= test:long
step_arguments = $(subst :, FORM=,$(STEP))
mac-test: ## make test FORM=long with the code for other systems, and under restrictions of macOS; STEP=doc runs one step (root)
	@tools/need.sh zsh=zsh unshare=util-linux ip=iproute2
	@status=0; tools/mac/run.sh $(MAKE) $(step_arguments) || status=$$?; $(MAKE) build; exit $$status

wine-test: ## clawd run for Windows, under Wine and without a network (root)
	@$(NEED_AGENTS) wine=wine x86_64-w64-mingw32-ld=binutils-mingw-w64-x86-64
	@GOOS=windows GOARCH=amd64 CGO_ENABLED=0 $(GO) build -o bin/windows/ ./cmd/clawd ./test/agents/testdata/caller
	@AGENTS_TESTS=test/agents/wine.py test/agents/run.sh "" $(AGENTSARGS)
