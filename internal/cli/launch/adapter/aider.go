package adapter

import (
	"cmp"
	"path/filepath"
	"slices"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/cli/launch/wiring"
)

// aider is the adapter of aider. Its .env files, its flags and .aider.conf.yml all replace its environment. It has neither a
// background server nor tool servers.
type aider struct{}

func (aider) inspect(p *Program) {
	top, _ := environ.FindRepository(p.dir)
	configs, dotenvs := p.values("-c", "--config"), p.values("--env-file")
	for _, dir := range slices.Compact([]string{p.home(), cmp.Or(top, p.dir), p.dir}) {
		configs = append(configs, filepath.Join(dir, ".aider.conf.yml"))
		dotenvs = append(dotenvs, filepath.Join(dir, ".env"))
	}
	for _, path := range configs {
		config := p.readSettings(environ.ResolvePath(p.dir, path))
		p.addGateway(wiring.OpenAI, config.Text("openai-api-base"), path)
		inspectAiderVariables(p, environ.Parse(config.Texts("set-env")), path)
		dotenvs = append(dotenvs, config.Texts("env-file")...)
	}
	for _, path := range dotenvs {
		inspectAiderVariables(p, environ.ParseDotenv(string(environ.ReadFile(environ.ResolvePath(p.dir, path))), p.Env), path)
	}
	p.addGateway(wiring.OpenAI, cmp.Or(p.value("--openai-api-base"), p.Env["AIDER_OPENAI_API_BASE"]), "--openai-api-base")
	inspectAiderVariables(p, environ.Parse(p.values("--set-env")), "--set-env")
}

func inspectAiderVariables(p *Program, variables environ.Variables, source string) {
	for name, value := range variables {
		if upstream := wiring.UpstreamOfURLVariable(name); upstream != "" {
			p.addGateway(upstream, value, source)
		}
	}
	p.addGateway(wiring.OpenAI, variables["AIDER_OPENAI_API_BASE"], source)
	if name := wiring.ProxyVariableIn(variables); name != "" {
		p.warn("%s sets %s, so the calls of aider can bypass this run: move the variable to the environment", source, name)
	}
}

func (aider) prepare(*Program, *run) error { return nil }
