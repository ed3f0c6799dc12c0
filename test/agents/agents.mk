# The target for test/agents; included by the Makefile.

##@ Check with real agents

.PHONY: agents-test
AGENTSARGS ?=
agents-test: build ## Codex, opencode, the providers' clients and llama.cpp under clawd run, without a network (root); AGENTSARGS="-k codex"
	@scripts/need.sh node=nodejs npm=npm python3=python3 curl=curl unshare=util-linux ip=iproute2 shellcheck=shellcheck
	@shellcheck test/agents/run.sh
	@test/agents/run.sh $(AGENTSARGS)
