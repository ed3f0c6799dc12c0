package adapter

import (
	"cmp"
	"path/filepath"
	"slices"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/cli/launch/wiring"
)

// geminiCLI is the adapter of Gemini CLI. Its gateways are variables, which it also reads from the .env files that a run knows. It
// has no background server. It removes the proxy and the certificates from the environment of its tool servers, and the preload of
// Node.js adds them again.
type geminiCLI struct{}

func (geminiCLI) inspect(p *Program) {
	settings := environ.Tree{}
	for _, dir := range []string{p.place("GEMINI_CLI_HOME"), p.dir} {
		settings.Merge(p.readSettings(filepath.Join(dir, ".gemini", "settings.json")))
	}
	login := settings.At("security", "auth").Text("selectedType")
	if login == "oauth-personal" || login == "" && p.Env["GOOGLE_GENAI_USE_GCA"] == "true" {
		p.warn("Gemini CLI has a Google login, whose calls this run does not limit: use an API key or Vertex AI")
	}
	sandbox := settings.At("tools")["sandbox"]
	inSettings := sandbox == true || settings.At("tools").Text("sandbox") != "" || settings.At("tools", "sandbox")["enabled"] == true
	isOn := !slices.Contains([]string{"0", "false"}, cmp.Or(p.Env["GEMINI_SANDBOX"], "0"))
	if isOn || p.Env["GEMINI_SANDBOX"] == "" && (inSettings || p.has("-s", "--sandbox")) {
		p.warn("a container of Gemini CLI cannot reach the proxy of this run, so its calls fail or are not limited: start clawd run inside it")
	}
	warnOfOwnProxies(p, settings.At("mcpServers"), "env")
}

func (geminiCLI) prepare(*Program, *run) error { return nil }

// warnOfOwnProxies names the tool servers whose settings replace the proxy of the run. block has the variables of a server.
func warnOfOwnProxies(p *Program, servers environ.Tree, block string) {
	for _, server := range servers.Names() {
		if name := wiring.ProxyVariableIn(environ.VariablesOf(servers.At(server, block))); name != "" {
			p.warn("the tool server %s has its own %s, so its calls are not limited: move the variable to the environment", server, name)
		}
	}
}
