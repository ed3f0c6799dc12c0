package launch

import (
	"cmp"
	"path/filepath"
	"slices"
)

// aider is the adapter of aider. Its .env files, its flags and .aider.conf.yml all replace its environment. It has neither a
// background server nor tool servers.
type aider struct{}

func (aider) inspect(p *program) {
	top, _ := findRepository(p.dir)
	configs, dotenvs := p.values("-c", "--config"), p.values("--env-file")
	for _, dir := range slices.Compact([]string{p.home(), cmp.Or(top, p.dir), p.dir}) {
		configs = append(configs, filepath.Join(dir, ".aider.conf.yml"))
		dotenvs = append(dotenvs, filepath.Join(dir, ".env"))
	}
	for _, path := range configs {
		config := p.readSettings(resolvePath(p.dir, path))
		p.addGateway(openAI, config.text("openai-api-base"), path)
		inspectAiderVariables(p, parseEnvironment(config.texts("set-env")), path)
		dotenvs = append(dotenvs, config.texts("env-file")...)
	}
	for _, path := range dotenvs {
		inspectAiderVariables(p, parseDotenv(string(readSettingsFile(resolvePath(p.dir, path)))), path)
	}
	p.addGateway(openAI, cmp.Or(p.value("--openai-api-base"), p.env["AIDER_OPENAI_API_BASE"]), "--openai-api-base")
	inspectAiderVariables(p, parseEnvironment(p.values("--set-env")), "--set-env")
}

func inspectAiderVariables(p *program, variables environment, source string) {
	for name, value := range variables {
		if upstream := upstreamOfURLVariable(name); upstream != "" {
			p.addGateway(upstream, value, source)
		}
	}
	p.addGateway(openAI, variables["AIDER_OPENAI_API_BASE"], source)
	if name := proxyVariableIn(variables); name != "" {
		p.warn("%s sets %s, so the calls of aider can bypass this run: move the variable to the environment", source, name)
	}
}

func (aider) prepare(*program, *run) error { return nil }
