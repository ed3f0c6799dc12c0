package launch

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// warnOfPlugins names the tool servers that Codex starts for its plugins. No setting adds variables to such a server, but a server
// of the same name in config.toml replaces it.
func (c *codex) warnOfPlugins(p *program) {
	cache := filepath.Join(codexHome(p), "plugins", "cache")
	installed, _ := fs.Glob(os.DirFS(cache), "*/*/*") // The pattern is valid.
	for _, path := range installed {
		parts := strings.Split(path, "/") // marketplace, plugin, version
		plugin := parts[1] + "@" + parts[0]
		settings := c.config.at("plugins", plugin)
		servers := serversOfPlugin(p, filepath.Join(cache, path))
		for _, name := range servers.names() {
			isLocal := servers.at(name).text("command") != ""
			isDisabled := settings["enabled"] == false || settings.at("mcp_servers", name)["enabled"] == false
			isReplaced := c.config.at("mcp_servers", name) != nil
			if isLocal && !isDisabled && !isReplaced {
				p.warn("the tool server %s of the plugin %s does not get the proxy of this run, so its calls are not limited: "+
					"if it calls models, add it under the same name with codex mcp add", name, plugin)
			}
		}
	}
}

// serversOfPlugin returns the tool servers of the plugin in a directory. Its manifest contains them, or names their file.
func serversOfPlugin(p *program, dir string) tree {
	const member = "mcpServers"
	manifest := tree{}
	for _, place := range []string{".cursor-plugin", ".claude-plugin", ".codex-plugin"} {
		manifest.merge(p.readSettings(filepath.Join(dir, place, "plugin.json")))
	}
	servers := tree{}
	servers.merge(manifest.at(member))
	for _, name := range []string{"mcp.json", cmp.Or(manifest.text(member), ".mcp.json")} {
		file := p.readSettings(filepath.Join(dir, name))
		if wrapped := file.at(member); wrapped != nil {
			file = wrapped
		}
		servers.merge(file)
	}
	return servers
}
