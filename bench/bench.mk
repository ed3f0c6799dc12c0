# The measurements behind the published figures; included by the Makefile.

##@ Measure

bench: build ## Real load on clawd and other servers, 100 minutes; BENCHARGS="-only NAME" selects, and -write publishes. search: the core bounds
	@tools/need.sh wrk=wrk redis-server=redis-server ip=iproute2 nft=nftables
ifeq ($(FORM),search)
	@$(GO) run ./bench/run -goals -only consume,denials,batch,crash,sync
else
	@$(GO) run ./bench/run $(BENCHARGS)
endif

bench-neighbour: build ## Effect of a tenant at 50 times its quota on another one; fails above 20 % of p99
	@$(GO) test -tags system -short -run '^$$' -bench NeighbourAtEachLimit -benchtime 3x -timeout 20m $(MODULE)/test/abuse
	@$(GO) run ./bench/run -goals -only neighbour $(BENCHARGS)

bench-aged: build ## Calls, commands and the estimate of the disk, on a store with 400 days of bills, 15 to 30 minutes; BENCHARGS="-only NAME" selects
	@$(GO) run ./bench/aged $(BENCHARGS)

bench-regions: build ## Three regions beside a central Redis and a Redis in each, 5 minutes (root); updates docs/operate/regions.md
	@tools/need.sh redis-server=redis-server ip=iproute2
	@$(GO) run ./bench/regions $(or $(BENCHARGS),-write docs/operate/regions.md)

bench-checkpoints: build ## The disk of a LangGraph chat beside LangGraph's saver for PostgreSQL; fails above 1.2 times as much
	@venv=$$(tools/pytool.sh postgres-saver 3.3.1 langgraph==1.3.6 langgraph-checkpoint-postgres==3.3.1 'psycopg[binary]==3.3.11' httpx2==2.18.1); \
		pg_ctl=$$(tools/conda-tool.sh pg_ctl postgresql 17); \
		OPENCLAW_CLAWD_BIN=bin/clawd PYTHONPATH=sdk/python/src "$$venv/bin/python" sdk/python/scripts/checkpoints.py "$$pg_ctl"

bench-surge: ## A surge through a real node to a real downstream service, 40 minutes; updates bench/refill.md; SURGEARGS="-duration 60s" only prints
	@tools/need.sh wrk=wrk
	@$(GO) run ./bench/surge $(or $(SURGEARGS),-write)

# The nodes and the load mostly wait, and use less processor time with one thread each.
OVERLOADARGS ?= $(if $(FORM),,-write bench/overload.md)
bench-overload: build ## Seven ways to protect an API on PostgreSQL, 15 minutes; updates bench/overload.md; OVERLOADARGS="-measure 1m" only prints. search: only prints
	@$(GO) build -C bench/baseline -o $(CURDIR)/bin/bench-overload ./overload
	@pg_ctl=$$(tools/conda-tool.sh pg_ctl postgresql 17); \
		GOMAXPROCS=1 bin/bench-overload -clawd $(CURDIR)/bin/clawd -pg-ctl "$$pg_ctl" $(OVERLOADARGS)

# The servers default to hosts on the internet, so they get a network with only loopback.
POOLSARGS ?= $(if $(filter search,$(FORM)),-only chat -warm-up 20s -measure 20s)
bench-pools: build ## A pool beside the best static limit, with llama.cpp and Ollama, 35 minutes (root); POOLSARGS=-write updates the manual. search: one scene
	@tools/need.sh unshare=util-linux ip=iproute2
	@$(GO) build -o bin/bench-pools ./bench/pools
	@llama=$$(tools/conda-tool.sh llama-server llama.cpp '9222=cpu*'); \
		ollama=$$(tools/conda-tool.sh ollama ollama '0.24.0=cpu*'); \
		unshare --net sh -c 'ip link set lo up && exec "$$@"' sh bin/bench-pools -llama "$$llama" -ollama "$$ollama" $(POOLSARGS)

CALLS ?= $(if $(filter search,$(FORM)),100000,2000000)
soak-calls: build ## CALLS (2000000) model calls on three nodes while each is replaced; fails if the statement is not the provider's bill, or memory grows. search: 100000
	@$(GO) run ./test/soak -clawd bin/clawd -calls $(CALLS)

PAST_LISTS = 1.74.0 1.80.0 1.83.0 1.92.0 1.102.0 1.109.0 $(LITELLM_VERSION)
estimates: ## Judge the assumed prices of new models on past price lists of LiteLLM
	@lists=(); for version in $(PAST_LISTS); do \
		venv=$$(tools/pytool.sh price-list "$$version" --no-deps "litellm==$$version"); \
		lists+=("$$venv"/lib/*/site-packages/litellm/model_prices_and_context_window_backup.json); \
	done; $(GO) run ./tools/estimates "$${lists[@]}"
