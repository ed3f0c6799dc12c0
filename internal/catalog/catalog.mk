# Targets for the included prices; included by the Makefile.

# To update the prices, raise these versions and run make prices.
LITELLM_VERSION := 1.114.2
GENAI_PRICES_VERSION := 0.4.0
PRICE_LISTS = $$(tools/pytool.sh prices $(LITELLM_VERSION)-$(GENAI_PRICES_VERSION) litellm==$(LITELLM_VERSION) genai-prices==$(GENAI_PRICES_VERSION))
PRICE_LINTERS = $$(tools/pytool.sh prices-lint 0.17.8-2.5.0 ruff==0.17.8 mypy==2.5.0)

##@ Included prices

.PHONY: prices prices-check prices-lint
prices: ## Generate the table of included prices from the lists of LiteLLM and genai-prices
	@venv=$(PRICE_LISTS); "$$venv/bin/python" -B internal/catalog/tools/generate.py internal/catalog/prices.tsv && \
		"$$venv/bin/python" -B internal/catalog/tools/factors.py internal/catalog/factors.tsv

prices-check: build ## Check that the table follows from its sources, and compare a node's charges with both libraries
	@venv=$(PRICE_LISTS); "$$venv/bin/python" -B internal/catalog/tools/generate.py internal/catalog/prices.tsv --check && \
		"$$venv/bin/python" -B internal/catalog/tools/factors.py internal/catalog/factors.tsv --check && \
		"$$venv/bin/python" -B internal/catalog/tools/compare.py bin/clawd

PAST_LISTS := 1.74.0 1.80.0 1.83.0 1.92.0 1.102.0 1.109.0 $(LITELLM_VERSION)
.PHONY: estimates
estimates: ## Judge the assumed prices of new models on past price lists of LiteLLM
	@lists=(); for version in $(PAST_LISTS); do \
		venv=$$(tools/pytool.sh price-list "$$version" --no-deps "litellm==$$version"); \
		lists+=("$$venv"/lib/*/site-packages/litellm/model_prices_and_context_window_backup.json); \
	done; $(GO) run ./tools/estimates "$${lists[@]}"

.PHONY: facts
facts: ## Copy the facts about models that the SDKs need from internal/catalog/facts.tsv into both
	@$(GO) test ./internal/catalog -count=1 -run TestTheSDKsHaveTheFacts -update

check: prices-lint
prices-lint:
	@venv=$(PRICE_LINTERS); cd internal/catalog/tools && "$$venv/bin/ruff" check --quiet --no-cache . && \
		"$$venv/bin/ruff" format --check --quiet --no-cache . && "$$venv/bin/mypy" --no-error-summary --cache-dir /dev/null
