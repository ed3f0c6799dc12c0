package adapter

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/cli/launch/wiring"
	"github.com/openclaw/clawd/internal/format/shell"
)

// claudeCode is the adapter of Claude Code. The block env of its settings replaces its environment, so the run reads that block,
// and overrides it with a --settings of its own. Only the last such flag counts, so the run merges the user's flag into its own.
// Tool servers and commands get the whole environment.
type claudeCode struct {
	isEmbedded bool         // another program starts Claude Code, and accepts none of its flags
	flag       environ.Tree // the user's --settings
	flagErr    error        // why flag is missing
	overridden []string     // the variables of a run that some file sets, in their spelling there
	statusLine environ.Tree // the user's own
}

// claudeCommands are the subcommands. Most of them reject --settings, or take themselves for a prompt after it.
var claudeCommands = []string{
	"accept-program", "agents", "attach", "auth", "auto-mode", "config", "daemon", "doctor", "gateway", "import", "install", "kill", "logs",
	"mcp", "plugin", "plugins", "purge", "rc", "remote-control", "respawn", "rm", "setup-token", "stop", "ultrareview", "update", "upgrade",
}

func isClaudeHousekeeping(p *Program) bool {
	return p.beginsWith(claudeCommands...) && !p.beginsWith("remote-control", "rc")
}

func (c *claudeCode) inspect(p *Program) {
	c.statusLine = environ.Tree{}
	sources := []string{"user", "project", "local"}
	if p.has("--setting-sources") {
		sources = strings.Split(strings.ReplaceAll(p.value("--setting-sources"), " ", ""), ",")
	}
	read := func(source, path string, applies bool) {
		if slices.Contains(sources, source) {
			c.add(p, p.readSettings(path), path, applies && !c.isEmbedded)
		}
	}
	read("user", filepath.Join(p.place("CLAUDE_CONFIG_DIR", ".claude"), "settings.json"), true)
	top, _ := environ.FindRepository(p.dir)
	if p.dir != p.home() {
		trusted := claudeTrustsProject(p)
		read("project", filepath.Join(p.dir, ".claude", "settings.json"), trusted)
		for _, dir := range slices.Compact([]string{p.dir, cmp.Or(top, p.dir)}) {
			read("local", filepath.Join(dir, ".claude", "settings.local.json"), trusted)
		}
	} else {
		read("local", filepath.Join(p.dir, ".claude", "settings.local.json"), true)
	}
	c.flag, c.flagErr = readClaudeFlag(p)
	c.add(p, c.flag, "--settings", true)
	for _, path := range claudeManagedFiles() {
		managed := p.readSettings(path)
		if name := wiring.ProxyVariableIn(environ.VariablesOf(managed.At("env"))); name != "" {
			p.warn("%s sets %s, which no flag overrides, so calls can bypass this run: pass --base-urls clawd", path, name)
		}
		c.add(p, environ.Tree{"env": managed["env"]}, path, false)
	}
}

// add notes one source of settings. A source that does not apply yet, such as a project that the user has not trusted, must not
// decide where the run sends the user's key, so its gateways are only metered.
func (c *claudeCode) add(p *Program, settings environ.Tree, source string, applies bool) {
	for name, value := range environ.VariablesOf(settings.At("env")) {
		upstream := wiring.UpstreamOfURLVariable(name)
		switch {
		case upstream == "" && !wiring.IsConnectionVariable(name):
		case applies:
			p.variables[name] = value
			c.overridden = append(c.overridden, name)
		case upstream != "":
			p.addGateway(upstream, value, source)
		default:
			c.overridden = append(c.overridden, name)
		}
	}
	if applies {
		c.statusLine.Merge(settings.At("statusLine"))
	}
}

// claudeTrustsProject reports whether Claude Code applies the settings of the project without asking.
func claudeTrustsProject(p *Program) bool {
	if p.has("-p", "--print") {
		return true
	}
	var state struct {
		Projects map[string]struct{ HasTrustDialogAccepted bool }
	}
	_ = json.Unmarshal(environ.ReadFile(filepath.Join(p.place("CLAUDE_CONFIG_DIR"), ".claude.json")), &state) // Then nothing is trusted.
	top, _ := environ.FindRepository(p.dir)
	return state.Projects[filepath.ToSlash(p.dir)].HasTrustDialogAccepted || state.Projects[filepath.ToSlash(top)].HasTrustDialogAccepted
}

func claudeManagedFiles() []string {
	dir := cmp.Or(map[string]string{"darwin": "/Library/Application Support/ClaudeCode", "windows": `C:\Program Files\ClaudeCode`}[runtime.GOOS],
		"/etc/claude-code")
	more, _ := filepath.Glob(filepath.Join(dir, "managed-settings.d", "*.json")) // The pattern is valid.
	return append([]string{filepath.Join(dir, "managed-settings.json")}, more...)
}

// readClaudeFlag returns the user's --settings, which is JSON or the name of a file.
func readClaudeFlag(p *Program) (environ.Tree, error) {
	value := strings.TrimSpace(p.value("--settings"))
	if value == "" {
		return environ.Tree{}, nil
	}
	text, root := []byte(value), p.dir
	if !strings.HasPrefix(value, "{") {
		path := environ.ResolvePath(p.dir, value)
		text, root = environ.ReadFile(path), filepath.Dir(path)
	}
	var settings map[string]any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&settings); err != nil || settings == nil {
		return nil, errors.New("clawd has to add to the --settings of Claude Code: give a JSON object, or a regular file with one")
	}
	anchorRules(environ.Tree(settings).At("permissions"), root)
	return settings, nil
}

// relativeRule matches a permission whose path begins in the directory of its file of settings.
var relativeRule = regexp.MustCompile(`^((?:Read|Edit|Write|Glob|NotebookEdit)\()(/[^/].*)$`)

// anchorRules makes such paths absolute, because the merged settings are in another directory.
func anchorRules(permissions environ.Tree, root string) {
	for _, value := range permissions {
		rules, _ := value.([]any)
		for i, rule := range rules {
			text, _ := rule.(string)
			if match := relativeRule.FindStringSubmatch(text); match != nil {
				rules[i] = match[1] + "/" + strings.TrimSuffix(filepath.ToSlash(root), "/") + match[2]
			}
		}
	}
}

const claudeBackground = "claude agents and claude --bg are turned off, because their server would spend without a limit: " +
	"keep a session in tmux instead"

func (c *claudeCode) prepare(p *Program, r *run) error {
	if c.isEmbedded {
		return nil
	}
	if p.has("--bg", "--background") {
		return errors.New(claudeBackground)
	}
	if p.beginsWith("agents") {
		p.Notify(claudeBackground)
	}
	if p.beginsWith(claudeCommands...) {
		isProxy := func(name string) bool { return slices.Contains(wiring.ProxyVariables, strings.ToUpper(name)) }
		bypasses := slices.ContainsFunc(c.overridden, func(name string) bool { return isProxy(name) || p.variables[name] != p.Env[name] })
		if bypasses && !isClaudeHousekeeping(p) {
			p.warn("Remote Control takes a proxy or a gateway from the settings of Claude Code, so its calls can bypass this run: " +
				"move these variables to the environment")
		}
		return nil
	}
	if c.flagErr != nil {
		return c.flagErr
	}
	// The user can change the files during a session, so the run always overrides the proxy.
	env := c.flag.Open("env")
	for _, name := range slices.Concat(c.overridden, slices.Collect(maps.Keys(r.wiring.Connection()))) {
		if _, ofSettings := p.variables[name]; ofSettings && r.wiring.IsNested && wiring.UpstreamOfURLVariable(name) != "" {
			continue // The outer run knows another server.
		}
		env[name] = p.Env[name]
	}
	if p.has("--tmux") { // A running server of tmux passes the arguments on, but not the environment.
		for name, value := range p.Env {
			if value != r.wiring.Own[name] && !wiring.HasStandIn(value) {
				env[name] = value
			}
		}
	}
	command := r.wiring.Clawd + " statusline"
	if !r.NoDisplay {
		c.addStatusLine(command)
	}
	if r.WrapUp {
		c.addHooks(command + " --hook")
	}
	text, err := json.Marshal(c.flag)
	if err != nil {
		return err
	}
	// Other users can read the arguments, and the settings have the password of the proxy. The session
	// in the name lets the keeper find a process that has only the arguments.
	path := filepath.Join(r.wiring.Scratch, "claude-"+r.wiring.Session+"-"+rand.Text()+".json")
	p.removeFlag("--settings")
	p.addFlag(0, "--settings", path)
	return os.WriteFile(path, text, 0o600)
}

// addStatusLine puts the budget below the user's own status line, which gets the input.
func (c *claudeCode) addStatusLine(command string) {
	const refreshSeconds = 10 // A top-up or another run changes the budget while the session is idle.
	own := c.statusLine.Text("command")
	if strings.Contains(own, "clawd statusline") {
		return
	}
	line := c.flag.Open("statusLine")
	if own == "" {
		line["refreshInterval"] = refreshSeconds
	} else { // A refresh would also run the user's command, which can take a second of processor time.
		command = `printf '%s\n' "$(eval ` + shell.Quote(own) + `)"; ` + command
	}
	line.Merge(c.statusLine)
	line["type"], line["command"] = "command", command
}

// addHooks has Claude Code ask for advice before each request. The hooks of all sources add up.
func (c *claudeCode) addHooks(command string) {
	hooks := c.flag.Open("hooks")
	for _, event := range []string{"UserPromptSubmit", "PostToolUse", "PostToolUseFailure"} {
		own, _ := hooks[event].([]any)
		hooks[event] = append(own, environ.Tree{"hooks": []environ.Tree{{"type": "command", "command": command}}})
	}
}
