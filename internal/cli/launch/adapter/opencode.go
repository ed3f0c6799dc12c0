package adapter

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/cli/launch/wiring"
	"github.com/openclaw/clawd/internal/llm/providers"
)

// opencode is the adapter of opencode. Its gateways are in its files. Each start has its own server, unless it attaches to another
// one. Its tool servers get the whole environment.
type opencode struct{}

// opencodeVariable has settings of opencode that take precedence over its files.
const opencodeVariable = "OPENCODE_CONFIG_CONTENT"

// opencodeProvider returns the name of an upstream in opencode, or "", and the path in its base URL.
func opencodeProvider(u *wiring.Upstream) (name, path string) {
	p := providers.Named(u.Name)
	if p == nil || p.Name != u.Name {
		return "", ""
	}
	name, path, _ = strings.Cut(p.Opencode, "/")
	if own, has := u.BaseURLs["OPENAI_BASE_URL"]; has {
		return name, own
	}
	return name, "/" + path
}

var opencodeReference = regexp.MustCompile(`\{env:(\w+)\}`)

func (opencode) inspect(p *Program) {
	dirs := []string{filepath.Join(p.place("XDG_CONFIG_HOME", ".config"), "opencode"), filepath.Join(p.home(), ".opencode")}
	for _, dir := range slices.Backward(environ.Ancestors(p.dir)) {
		dirs = append(dirs, dir, filepath.Join(dir, ".opencode"))
	}
	if dir := p.Env["OPENCODE_CONFIG_DIR"]; dir != "" {
		dirs = append(dirs, dir)
	}
	config := environ.Tree{}
	config.Merge(p.readSettings(filepath.Join(dirs[0], "config.json")))
	config.Merge(p.readSettings(p.Env["OPENCODE_CONFIG"]))
	for _, dir := range dirs {
		config.Merge(p.readSettings(filepath.Join(dir, "opencode.json")))
		config.Merge(p.readSettings(filepath.Join(dir, "opencode.jsonc")))
	}
	content, _ := environ.ParseJSON5([]byte(p.Env[opencodeVariable])) // opencode reports an invalid text.
	config.Merge(content)

	for _, name := range config.At("provider").Names() {
		url := opencodeReference.ReplaceAllStringFunc(config.At("provider", name, "options").Text("baseURL"), func(reference string) string {
			return p.Env[opencodeReference.FindStringSubmatch(reference)[1]]
		})
		p.addGateway(name, url, "the configuration of opencode")
	}
	warnOfOwnProxies(p, config.At("mcp"), "environment")
	if p.command() == "attach" || p.has("--attach") {
		p.warnOfServer("an attached opencode", "start opencode serve with clawd run")
	}
	for _, model := range []string{p.value("-m", "--model"), config.Text("model")} {
		if provider, _, _ := strings.Cut(model, "/"); strings.HasPrefix(provider, "opencode") || provider == "github-copilot" {
			p.warn("this run does not limit the models of %s: choose another provider, or add this one with --model NAME=URL", provider)
		}
	}
}

// prepare adds the base URLs to the settings of opencode, which reads variables for few providers, and prefers its files.
func (opencode) prepare(p *Program, r *run) error {
	w := r.wiring
	needed := func(u *wiring.Upstream) bool {
		name, _ := opencodeProvider(u)
		return name != "" && w.Adapts(u)
	}
	if !slices.ContainsFunc(w.Upstreams, needed) {
		return nil
	}
	config := map[string]any{}
	if text := p.Env[opencodeVariable]; text != "" {
		if err := json.Unmarshal([]byte(text), &config); err != nil || config == nil {
			return fmt.Errorf("%s is not a JSON object: remove its comments, or unset it", opencodeVariable)
		}
	}
	for _, u := range w.Upstreams {
		if !needed(u) {
			continue
		}
		name, path := opencodeProvider(u)
		environ.Tree(config).Open("provider", name, "options")["baseURL"] = w.BaseURL(u.Name) + path
		p.gateways = slices.DeleteFunc(p.gateways, func(g wiring.Gateway) bool { return g.Upstream == name })
	}
	text, err := json.Marshal(config)
	p.Env[opencodeVariable] = string(text)
	return err
}
