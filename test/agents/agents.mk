# The targets for test/agents; included by the Makefile.

##@ Check with real agents

.PHONY: agents-test agents-short agents-tools agents-lint cross wine-test
AGENTSARGS ?=
agents-test: build agents-tools ## Eight agents, the providers' clients and llama.cpp under clawd run, without a network (root, 4 GB); AGENTSARGS="-k codex"
	@test/agents/run.sh "claude gemini codex opencode cline openclaw litellm aider aws-sdk mocks llama" $(AGENTSARGS)

agents-short: build agents-tools ## Claude Code, a Python client, git, npm and curl under clawd run, without a network (root)
	@test/agents/run.sh claude -q -k "(task and claude-environment) or (cap and claude-file) or fixed_address or tunnel_serves or test_control"

agents-tools:
	@tools/need.sh node=nodejs npm=npm python3=python3 curl=curl git=git make=make openssl=openssl unshare=util-linux ip=iproute2 mount=mount tmux=tmux zsh=zsh fish=fish setpriv=util-linux

# Nothing runs these binaries, so the build saves the time for optimisation and for debug information.
CROSS_BUILD = CGO_ENABLED=0 $(GO) build -gcflags='all=-N -l -dwarf=false' -ldflags='-s -w' -o /dev/null ./cmd/clawd
cross: ## Compile and link clawd for Windows and macOS
	@GOOS=windows GOARCH=amd64 $(CROSS_BUILD)
	@GOOS=darwin GOARCH=arm64 $(CROSS_BUILD)

wine-test: agents-tools ## clawd run for Windows, under Wine and without a network (root)
	@tools/need.sh wine=wine x86_64-w64-mingw32-ld=binutils-mingw-w64-x86-64
	@GOOS=windows GOARCH=amd64 CGO_ENABLED=0 $(GO) build -o bin/windows/ ./cmd/clawd ./test/agents/testdata/caller
	@AGENTS_TESTS=test/agents/wine.py test/agents/run.sh "" $(AGENTSARGS)

RUN_PYTHON = internal/cli/launch/wiring/python
AGENTS_RUFF = --quiet --no-cache --config test/agents/ruff.toml test/agents $(RUN_PYTHON)
check: agents-lint
agents-lint:
	@tools/need.sh python3=python3 shellcheck=shellcheck
	@shellcheck test/agents/run.sh test/agents/install.sh
	@bin=$(PRICE_LINTERS)/bin; \
		"$$bin/ruff" check $(AGENTS_RUFF) && "$$bin/ruff" format --check $(AGENTS_RUFF) && \
		"$$bin/mypy" --strict --no-error-summary --cache-dir /dev/null $(RUN_PYTHON)
