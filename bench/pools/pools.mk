# Pools in front of real model servers. The servers default to hosts on the internet, so they get a network with only loopback.

POOLSARGS ?=
.PHONY: bench-pools pools-short
bench-pools: build ## A pool beside the best static limit, with llama.cpp and Ollama, 35 minutes (root); POOLSARGS=-write updates the manual
	@tools/need.sh unshare=util-linux ip=iproute2
	@$(GO) build -o bin/bench-pools ./bench/pools
	@llama=$$(tools/conda-tool.sh llama-server llama.cpp '9222=cpu*'); \
		ollama=$$(tools/conda-tool.sh ollama ollama '0.24.0=cpu*'); \
		unshare --net sh -c 'ip link set lo up && exec "$$@"' sh bin/bench-pools -llama "$$llama" -ollama "$$ollama" $(POOLSARGS)

pools-short:
	@$(MAKE) bench-pools POOLSARGS="-only chat -warm-up 20s -measure 20s"

SCENEARGS ?= -first 400001 -scenes 1000
.PHONY: scenes
scenes: ## Learned limits beside no adaptation and the best static limit, in 1,000 generated scenes, two minutes; SCENEARGS="-first 17 -scenes 1 -trace"
	@GOGC=400 $(GO) test -vet=off -count=1 -v -timeout $(TIMEOUT) ./test/scenes -run TestGeneratedScenes $(SCENEARGS)
