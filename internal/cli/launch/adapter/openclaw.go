package adapter

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
)

// openClaw is the adapter of OpenClaw. Its gateways and a proxy of its own are in openclaw.json. Most of its commands hand their
// work to its background server, which it calls the gateway. Its tool servers get few variables, and the preload of Node.js adds
// those of the run.
type openClaw struct{}

func (openClaw) inspect(p *Program) {
	state := ".openclaw"
	if profile := p.value("--profile"); profile != "" {
		state += "-" + profile
	}
	path := cmp.Or(p.Env["OPENCLAW_CONFIG_PATH"], filepath.Join(p.place("OPENCLAW_STATE_DIR", state), "openclaw.json"))
	config := p.readSettings(path)
	providers := config.At("models", "providers")
	for _, name := range providers.Names() {
		p.addGateway(name, os.Expand(providers.At(name).Text("baseUrl"), func(variable string) string { return p.Env[variable] }), path)
	}
	if proxy := config.At("proxy"); proxy["enabled"] != false && cmp.Or(proxy.Text("proxyUrl"), p.Env["OPENCLAW_PROXY_URL"]) != "" {
		p.warn("OpenClaw has a proxy of its own, so its calls bypass this run: put the URL of that proxy into HTTPS_PROXY instead")
	}
	warnOfOwnProxies(p, config.At("mcp", "servers"), "env")

	command := p.command("--profile")
	usesServer := slices.Contains([]string{"agent", "tui", "acp", "cron"}, command) && !p.has("--local")
	startsService := (command == "gateway" || command == "daemon") && p.has("start", "restart", "install")
	if usesServer || startsService {
		p.warnOfServer("openclaw "+command, "start openclaw gateway run with clawd run")
	}
}

func (openClaw) prepare(*Program, *run) error { return nil }
