package wiring

import (
	_ "embed" // for preloadScript
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
)

//go:embed preload.cjs
var preloadScript []byte

// WritePreload writes the script for Node.js and its settings. port is where the script sends the connections to providers.
func (w *Wiring) WritePreload(port int, authority []byte) error {
	path := filepath.Join(w.Scratch, "preload.cjs")
	if !w.SparesNode {
		w.preloadOption = `--require "` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(path) + `"`
	}
	var patterns []string
	for _, s := range w.Sites {
		patterns = append(patterns, s.expression())
	}
	ownProxies := environ.Variables{}
	for _, name := range []string{"HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy"} {
		ownProxies[name] = w.Own[name]
	}
	settings, err := json.Marshal(map[string]any{
		"port": port, "password": w.Password, "sites": "^(" + strings.Join(patterns, "|") + ")$", "option": w.preloadOption,
		"ownProxies": ownProxies, "variables": slices.Sorted(maps.Keys(w.Connection())),
		"proxy": w.ProxyAddr, "authority": string(authority),
	})
	return errors.Join(err, os.WriteFile(filepath.Join(w.Scratch, "preload.json"), settings, 0o600),
		os.WriteFile(path, preloadScript, 0o600), os.Chmod(path, 0o644))
}
