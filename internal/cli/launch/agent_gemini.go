package launch

import (
	"cmp"
	"path/filepath"
	"slices"
)

// geminiCLI is the adapter of Gemini CLI. Its gateways are variables, which it also reads from the .env files that a run knows. It
// has no background server. It removes the proxy and the certificates from the environment of its tool servers, and the preload of
// Node.js adds them again.
type geminiCLI struct{}

func (geminiCLI) inspect(p *program) {
	settings := tree{}
	for _, dir := range []string{p.place("GEMINI_CLI_HOME"), p.dir} {
		settings.merge(p.readSettings(filepath.Join(dir, ".gemini", "settings.json")))
	}
	login := settings.at("security", "auth").text("selectedType")
	if login == "oauth-personal" || login == "" && p.env["GOOGLE_GENAI_USE_GCA"] == "true" {
		p.warn("Gemini CLI has a Google login, whose calls this run does not limit: use an API key or Vertex AI")
	}
	sandbox := settings.at("tools")["sandbox"]
	inSettings := sandbox == true || settings.at("tools").text("sandbox") != "" || settings.at("tools", "sandbox")["enabled"] == true
	isOn := !slices.Contains([]string{"0", "false"}, cmp.Or(p.env["GEMINI_SANDBOX"], "0"))
	if isOn || p.env["GEMINI_SANDBOX"] == "" && (inSettings || p.has("-s", "--sandbox")) {
		p.warn("a container of Gemini CLI cannot reach the proxy of this run, so its calls fail or are not limited: start clawd run inside it")
	}
	warnOfOwnProxies(p, settings.at("mcpServers"), "env")
}

func (geminiCLI) prepare(*program, *run) error { return nil }

// warnOfOwnProxies names the tool servers whose settings replace the proxy of the run. block has the variables of a server.
func warnOfOwnProxies(p *program, servers tree, block string) {
	for _, server := range servers.names() {
		if name := proxyVariableIn(variablesOf(servers.at(server, block))); name != "" {
			p.warn("the tool server %s has its own %s, so its calls are not limited: move the variable to the environment", server, name)
		}
	}
}
