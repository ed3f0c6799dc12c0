#!/usr/bin/env bash
# Installs real programs into .tools/ unless they are there, and prints the directories for PATH: install.sh NAME...
set -euo pipefail
shopt -s inherit_errexit
cd "$(dirname "$0")/../.."
tools=$PWD/.tools

# from_npm NAME PACKAGE VERSION [PACKAGE@VERSION...] installs packages of npm.
from_npm() {
	local directory=$tools/agent-$1-$3
	if [ "$(cat "$directory/made" 2>/dev/null)" != "$*" ]; then
		echo "tools: installing $2 $3 into .tools/" >&2
		mkdir -p "$directory"
		npm install --prefix "$directory" --no-audit --no-fund --loglevel=error "$2@$3" "${@:4}" >&2
		echo "$*" >"$directory/made"
	fi
	echo "$directory/node_modules/.bin"
}

# new_node installs a version of Node.js that OpenClaw and nock work with.
new_node() {
	sdk/typescript/scripts/node.sh 24.23.0
}

install_openclaw() {
	local directory=$tools/openclaw-2026.9.6 # `make sdk-platforms` uses the same directory.
	new_node
	if [ ! -e "$directory/installed" ]; then
		echo "tools: installing OpenClaw into .tools/" >&2
		mkdir -p "$directory"
		npm install --prefix "$directory" --ignore-scripts --omit=dev --no-audit --no-fund --loglevel=error openclaw@2026.9.6 >&2
		touch "$directory/installed"
	fi
	echo "$directory/node_modules/.bin"
}

# install_ai_sdk installs the AI SDK, the MCP SDK, two queues, and a Node.js for them.
install_ai_sdk() {
	new_node
	from_npm ai-sdk ai 7.1.23 @ai-sdk/openai@4.0.145 @ai-sdk/anthropic@4.0.129 @ai-sdk/google@4.0.137 \
		@modelcontextprotocol/sdk@1.32.3 bottleneck@2.19.5 p-queue@9.3.5 zod@4.6.7
}

# install_llama installs the server of llama.cpp, and a small model as .tools/agent-model/model.gguf.
install_llama() {
	local server=$tools/llama.cpp-9222 weights=$tools/agent-model model=HuggingFaceTB/SmolLM2-135M-Instruct file
	if [ ! -e "$server/made" ] && ! command -v llama-server >/dev/null; then
		if ! command -v micromamba >/dev/null; then
			echo "tools: MISSING: install llama.cpp, or micromamba, which installs it" >&2
			exit 1
		fi
		echo "tools: installing llama.cpp into .tools/" >&2
		rm -rf "$server"
		micromamba create --quiet --yes --prefix "$server" -c conda-forge "llama.cpp=9222=cpu*" >&2
		touch "$server/made"
	fi
	if [ ! -e "$weights/model.gguf" ]; then
		echo "tools: downloading $model (Apache 2.0) into .tools/" >&2
		mkdir -p "$weights"
		for file in config.json tokenizer.json tokenizer_config.json model.safetensors; do
			curl --fail --silent --show-error --location --output "$weights/$file" "${HF_ENDPOINT:-https://huggingface.co}/$model/resolve/main/$file"
		done
		"$(clients)/python" test/agents/to_gguf.py "$weights" "$weights/model.new" >&2
		mv "$weights/model.new" "$weights/model.gguf"
	fi
	echo "$server/bin"
}

# from_pypi NAME VERSION ARGUMENTS... installs packages into a virtual environment of their own.
from_pypi() {
	local venv
	venv=$(tools/pytool.sh "$@")
	echo "$venv/bin"
}

clients() {
	from_pypi agent-clients "$(sha256sum <test/agents/requirements.txt | cut -c1-8)" -r test/agents/requirements.txt
}

for name in "$@"; do
	case $name in
	clients) clients ;;
	claude) from_npm claude @anthropic-ai/claude-code 2.1.358 ;;
	gemini) from_npm gemini @google/gemini-cli 0.72.0 ;;
	codex) from_npm codex @openai/codex 0.177.3 ;;
	opencode) from_npm opencode opencode-ai 1.19.5 ;;
	cline) from_npm cline cline 3.0.76 ;;
	openclaw) install_openclaw ;;
	aws-sdk) from_npm aws-sdk @aws-sdk/client-bedrock-runtime 3.1197.0 ;;
	mocks)
		new_node
		from_npm mocks msw 2.15.0 nock@15.0.2 axios@1.23.0
		;;
	litellm) from_pypi litellm 1.115.1 litellm==1.115.1 httpx2==2.18.4 ;;
	aider) from_pypi aider 0.86.2 aider-chat==0.86.2 ;;
	frameworks) from_pypi frameworks "$(sha256sum <test/agents/frameworks.txt | cut -c1-8)" -r test/agents/frameworks.txt ;;
	grpc) from_pypi grpc 1.86.1 grpcio==1.86.1 google-cloud-aiplatform==2.15.0 google-ai-generativelanguage==0.12.2 xai-sdk==1.21.0 httpx2==2.18.4 ;;
	crewai) from_pypi crewai 1.15.56 crewai==1.15.56 httpx2==2.18.4 ;;
	ai-sdk) install_ai_sdk ;;
	llama) install_llama ;;
	*) echo "install.sh: $name is no known program" >&2 && exit 2 ;;
	esac
done
