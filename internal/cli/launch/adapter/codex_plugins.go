package adapter

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
)

// warnOfPlugins names the tool servers that Codex starts for its plugins. No setting adds variables to such a server, but a server
// of the same name in config.toml replaces it.
func (c *codex) warnOfPlugins(p *Program) {
	cache := filepath.Join(codexHome(p), "plugins", "cache")
	installed, _ := fs.Glob(os.DirFS(cache), "*/*/*") // The pattern is valid.
	for _, path := range installed {
		parts := strings.Split(path, "/") // marketplace, plugin, version
		plugin := parts[1] + "@" + parts[0]
		settings := c.config.At("plugins", plugin)
		servers := serversOfPlugin(p, filepath.Join(cache, path))
		for _, name := range servers.Names() {
			isLocal := servers.At(name).Text("command") != ""
			isDisabled := settings["enabled"] == false || settings.At("mcp_servers", name)["enabled"] == false
			isReplaced := c.config.At("mcp_servers", name) != nil
			if isLocal && !isDisabled && !isReplaced {
				p.warn("the tool server %s of the plugin %s does not get the proxy of this run, so its calls are not limited: "+
					"if it calls models, add it under the same name with codex mcp add", name, plugin)
			}
		}
	}
}

// serversOfPlugin returns the tool servers of the plugin in a directory. Its manifest contains them, or names their file.
func serversOfPlugin(p *Program, dir string) environ.Tree {
	const member = "mcpServers"
	manifest := environ.Tree{}
	for _, place := range []string{".cursor-plugin", ".claude-plugin", ".codex-plugin"} {
		manifest.Merge(p.readSettings(filepath.Join(dir, place, "plugin.json")))
	}
	servers := environ.Tree{}
	servers.Merge(manifest.At(member))
	for _, name := range []string{"mcp.json", cmp.Or(manifest.Text(member), ".mcp.json")} {
		file := p.readSettings(filepath.Join(dir, name))
		if wrapped := file.At(member); wrapped != nil {
			file = wrapped
		}
		servers.Merge(file)
	}
	return servers
}
