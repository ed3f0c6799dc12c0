package adapter

import (
	"cmp"
	"path/filepath"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/cli/launch/wiring"
)

// cline is the adapter of Cline. Its gateways are in providers.json. It would hand its session to a background server, the hub,
// unless a variable of withoutSharedServers forbids that.
type cline struct{}

func (cline) inspect(p *Program) {
	data := filepath.Join(cmp.Or(p.value("--config"), p.place("CLINE_DIR", ".cline")), "data")
	dir := filepath.Join(environ.ResolvePath(p.dir, cmp.Or(p.value("--data-dir"), p.Env["CLINE_DATA_DIR"], data)), "settings")
	path := cmp.Or(p.Env["CLINE_PROVIDER_SETTINGS_PATH"], filepath.Join(dir, "providers.json"))
	settings := p.readSettings(path)
	chosen := cmp.Or(p.value("-P", "--provider"), settings.Text("lastUsedProvider"))
	for _, name := range settings.At("providers").Names() {
		url := settings.At("providers", name, "settings").Text("baseUrl")
		if _, reachable := wiring.Interceptable(url); reachable || name == chosen {
			p.addGateway(name, url, path)
		}
	}
	if chosen == "cline" {
		p.warn("this run does not limit the calls of Cline's own account: choose another --provider")
	}
	warnOfOwnProxies(p, p.readSettings(filepath.Join(dir, "cline_mcp_settings.json")).At("mcpServers"), "env")
	if command := p.command(); command == "schedule" || command == "connect" {
		p.warnOfServer("cline "+command, "stop the hub, and run cline hub start with clawd run")
	}
}

func (cline) prepare(*Program, *run) error { return nil }
