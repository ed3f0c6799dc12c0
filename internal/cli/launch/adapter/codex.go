package adapter

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pelletier/go-toml/v2"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/cli/launch/wiring"
)

// codex is the adapter of Codex. Its terminal interface calls through a background server that all its starts share, and its tool
// servers get only the variables that their settings list. Its gateways are in config.toml.
type codex struct {
	config    environ.Tree
	flags     environ.Tree // the part of config that the command line sets
	untrusted []string     // the tool servers of a project that Codex does not load yet
}

var (
	codexConfigFlags = []string{"-c", "--config"}
	codexValuedFlags = append([]string{
		"--enable", "--disable", "--remote", "--remote-auth-token-env", "--env", "-i", "--image", "-m", "--model", "--local-provider", "-p",
		"--profile", "-s", "--sandbox", "-C", "--cd", "--add-dir", "-a", "--ask-for-approval",
	}, codexConfigFlags...)
	// codexBatchCommands call models from their own process. codexServerCommands need the background server. codexOtherCommands
	// call no model.
	codexBatchCommands  = []string{"exec", "e", "review", "app-server", "mcp-server"}
	codexServerCommands = []string{"agents", "queue", "remote-control"}
	codexOtherCommands  = []string{
		"login", "logout", "mcp", "plugin", "completion", "update", "doctor", "sandbox", "debug", "apply", "archive", "delete", "unarchive",
		"migrate-rollouts", "migrate-nfs-db", "exec-server", "features", "cloud", "help",
	}
)

// systemProxyFeature makes Codex ignore HTTPS_PROXY on macOS and Windows.
const systemProxyFeature = "respect_system_proxy"

func isCodexHousekeeping(p *Program) bool {
	return slices.Contains(codexOtherCommands, p.command(codexValuedFlags...))
}

func codexHome(p *Program) string { return p.place("CODEX_HOME", ".codex") }

func (c *codex) inspect(p *Program) {
	c.config = environ.Tree{}
	c.config.Merge(p.readSettings("/etc/codex/config.toml"))
	userFile := filepath.Join(codexHome(p), "config.toml")
	if !p.has("--ignore-user-config") {
		c.config.Merge(p.readSettings(userFile))
	}
	if profile := p.value("-p", "--profile"); profile != "" {
		c.config.Merge(p.readSettings(filepath.Join(codexHome(p), profile+".config.toml")))
	}
	c.addProject(p, userFile)
	c.flags = environ.Tree{}
	for _, setting := range p.values(codexConfigFlags...) {
		var t map[string]any
		if name, value, _ := strings.Cut(setting, "="); toml.Unmarshal([]byte(setting), &t) != nil {
			_ = toml.Unmarshal([]byte(name+"="+strconv.Quote(value)), &t) // Codex reports an invalid name.
		}
		c.flags.Merge(t)
	}
	c.config.Merge(c.flags)
	const source = "the configuration of Codex"
	if provider := cmp.Or(c.config.Text("model_provider"), wiring.OpenAI); provider == wiring.OpenAI {
		p.addGateway(wiring.OpenAI, c.config.Text("openai_base_url"), source)
	} else {
		p.addGateway(provider, c.config.At("model_providers", provider).Text("base_url"), source)
	}
}

// addProject reads the files from the top of the repository down to the working directory.
func (c *codex) addProject(p *Program, userFile string) {
	dir := environ.ResolvePath(p.dir, p.value("-C", "--cd"))
	top, _ := environ.FindRepository(dir)
	top = cmp.Or(top, dir)
	dirs := environ.Ancestors(dir)
	for _, dir := range slices.Backward(dirs[:slices.Index(dirs, top)+1]) {
		path := filepath.Join(dir, ".codex", "config.toml")
		if path == userFile {
			continue
		}
		project := p.readSettings(path)
		switch cmp.Or(c.config.At("projects", dir).Text("trust_level"), c.config.At("projects", top).Text("trust_level")) {
		case "trusted":
			c.config.Merge(project)
		case "":
			c.untrusted = append(c.untrusted, project.At("mcp_servers").Names()...)
		}
	}
}

func (c *codex) prepare(p *Program, r *run) error {
	w := r.wiring
	c.lendKey(p, r)
	command := p.command(codexValuedFlags...)
	switch {
	case isCodexHousekeeping(p):
		return nil
	case slices.Contains(codexServerCommands, command), p.has("--remote", "--cloud"):
		p.warnOfServer("this command of Codex", "use codex, codex resume or codex exec without --remote and --cloud")
		return nil
	}
	settings := append(c.toolServerSettings(p, w), "features."+systemProxyFeature+"=false")
	if c.replacesProvider(p, w) {
		settings = append(settings, codexProviderSettings(w)...)
	}
	if slices.Contains(p.values("--enable"), systemProxyFeature) {
		p.warn("with --enable %s, the calls of Codex can bypass this run: leave that flag out", systemProxyFeature)
	}
	isInteractive := !slices.Contains(codexBatchCommands, command)
	if isInteractive && !r.NoDisplay {
		settings = append(settings, c.hookSettings(w.Clawd+" statusline --hook")...)
	}
	// Settings after a subcommand replace all those before it, so the run's settings follow the user's last one.
	at := 0
	for i := range p.options() {
		if _, length := flagAt(p.options(), i, codexConfigFlags); length > 0 {
			at = i + length
		}
	}
	for _, setting := range slices.Backward(settings) {
		p.addFlag(at, "-c", setting)
	}
	if isInteractive && !p.has("--no-daemon") {
		p.addFlag(0, "--no-daemon")
	}
	c.warnOfOtherWays(p, r)
	return nil
}

func (c *codex) warnOfOtherWays(p *Program, r *run) {
	metersPlan := r.HasPlan && r.wiring.Meters("https://"+wiring.ChatGPTHost)
	if hasChatGPTLogin(p) && !metersPlan && !c.replacesProvider(p, r.wiring) {
		p.warn("Codex has a ChatGPT login, whose calls this run does not limit: pass --plan 100%%, or a smaller share, without --no-intercept")
	}
	if !r.wiring.Intercepts() {
		if c.usesKeyring() && !c.replacesProvider(p, r.wiring) {
			p.warn("Codex keeps its login in a keyring, so this run does not limit its calls: leave --no-intercept out")
		}
		return
	}
	c.warnOfPlugins(p)
	policy := c.config.At("shell_environment_policy")
	if cmp.Or(policy.Text("inherit"), "all") != "all" || len(policy.Texts("include_only")) > 0 || wiring.ProxyVariableIn(environ.VariablesOf(policy.At("set"))) != "" {
		p.warn("shell_environment_policy keeps the proxy of this run from the commands of Codex, so their calls are not limited: remove that setting")
	}
	path := filepath.Join(codexHome(p), ".env")
	if name := wiring.ProxyVariableIn(environ.ParseDotenv(string(environ.ReadFile(path)), p.Env)); name != "" {
		p.warn("%s sets %s, so the calls of Codex can bypass this run: move the variable to the environment", path, name)
	}
}

var bareKey = regexp.MustCompile(`^[\w-]+$`)

// toolServerSettings passes the variables of the run to each tool server that Codex starts.
func (c *codex) toolServerSettings(p *Program, w *wiring.Wiring) []string {
	if !w.Intercepts() {
		return nil
	}
	for _, name := range c.untrusted {
		p.warn("the calls of the tool server %s are not limited if you trust this project now: start Codex again afterwards", name)
	}
	var settings []string
	servers := c.config.At("mcp_servers")
	for _, name := range servers.Names() {
		server := servers.At(name)
		if server.Text("command") == "" || server["enabled"] == false {
			continue
		}
		own, _ := server["env_vars"].([]any)
		names := server.Texts("env_vars")
		if !bareKey.MatchString(name) || len(names) < len(own) || wiring.ProxyVariableIn(environ.VariablesOf(server.At("env"))) != "" {
			p.warn("clawd cannot give its proxy to the tool server %s, whose calls are therefore not limited: "+
				"give the server a plain name, a plain list of env_vars, and no proxy", name)
			continue
		}
		names = slices.AppendSeq(names, maps.Keys(w.Connection()))
		slices.Sort(names)
		list, _ := json.Marshal(slices.Compact(names)) // A list of texts always has an encoding, which is TOML as well.
		settings = append(settings, fmt.Sprintf("mcp_servers.%s.env_vars=%s", name, list))
	}
	return settings
}

// codexProviderSettings replaces the provider of Codex, which ignores the variable for the base URL.
func codexProviderSettings(w *wiring.Wiring) []string {
	openai := wiring.FindUpstream(w.Upstreams, wiring.OpenAI)
	login := "requires_openai_auth=true"
	if openai.Credential != "" || openai.Named {
		login = fmt.Sprintf("env_key=%q", wiring.KeyVariable)
	}
	// Other users can read the arguments, so the key stays in a variable.
	url := "http://" + w.Addr + w.SessionPath() + "/openai" + openai.BaseURLs["OPENAI_BASE_URL"]
	provider := fmt.Sprintf(`{name="clawd",base_url=%q,wire_api="responses",%s,env_http_headers={X-Clawd-Key=%q}}`, url, login, wiring.KeyVariable)
	// Codex does not limit the number of its web searches, so a call with that tool has no upper bound.
	return []string{`web_search="disabled"`, "model_providers.clawd=" + provider, `model_provider="clawd"`}
}

// replacesProvider reports whether Codex needs codexProviderSettings. These settings would move the
// calls of a ChatGPT login to the paid API, which only the user's --model may do.
func (c *codex) replacesProvider(p *Program, w *wiring.Wiring) bool {
	openai := wiring.FindUpstream(w.Upstreams, wiring.OpenAI)
	return w.Adapts(openai) && (openai.Named || !hasChatGPTLogin(p) && !c.usesKeyring())
}

func hasChatGPTLogin(p *Program) bool {
	var login struct{ Tokens map[string]any }
	_ = json.Unmarshal(environ.ReadFile(filepath.Join(codexHome(p), "auth.json")), &login) // The file may not exist.
	return len(login.Tokens) > 0
}

// usesKeyring reports whether Codex may have a login that no file shows.
func (c *codex) usesKeyring() bool {
	return cmp.Or(c.config.Text("cli_auth_credentials_store"), "file") != "file"
}

// lendKey lets a Codex that certainly has no login use the usual key of OpenAI. Codex would prefer
// that key to a login.
func (c *codex) lendKey(p *Program, r *run) {
	const codexKey = "CODEX_API_KEY"
	canLend := p.Env[codexKey] == "" && r.wiring.Own["OPENAI_API_KEY"] != ""
	mayHaveLogin := r.HasPlan || c.usesKeyring()
	if !canLend || mayHaveLogin {
		return
	}
	if _, err := os.Stat(filepath.Join(codexHome(p), "auth.json")); errors.Is(err, fs.ErrNotExist) {
		p.Env[codexKey] = p.Env["OPENAI_API_KEY"]
	}
}
