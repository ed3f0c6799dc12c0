package adapter

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/cli/launch/wiring"
)

// login is a file in which an agent saves a key, and the way to replace that key.
type login struct{ path, remedy string }

// logins returns the files of all agents, because any program may start an agent.
func (p *Program) logins() []login {
	const edit = "put the real key into that file"
	return []login{
		{filepath.Join(codexHome(p), "auth.json"), "run codex login"},
		{filepath.Join(p.place("XDG_DATA_HOME", ".local", "share"), "opencode", "auth.json"), "run opencode auth login"},
		{filepath.Join(p.place("CLINE_DIR", ".cline"), "data", "settings", "providers.json"), "run cline auth"},
		{filepath.Join(p.place("CLAUDE_CONFIG_DIR", ".claude"), "settings.json"), edit},
		{filepath.Join(p.place("GEMINI_CLI_HOME"), ".gemini", ".env"), edit},
		{filepath.Join(p.place("OPENCLAW_STATE_DIR", ".openclaw"), ".env"), edit},
		{filepath.Join(p.place("OPENCLAW_STATE_DIR", ".openclaw"), "openclaw.json"), edit},
	}
}

// RestoreLogins replaces each stand-in in a login by the key that the user has meant to save.
// BrokenLogins names what remains.
func (p *Program) RestoreLogins(keys wiring.Keyring) {
	for _, l := range p.logins() {
		saved := string(environ.ReadFile(l.path))
		restored := saved
		for standIn, key := range keys {
			restored = strings.ReplaceAll(restored, standIn, key)
		}
		if restored != saved {
			_ = environ.ReplaceFile(l.path, restored)
		}
	}
}

// BrokenLogins returns a warning for each login with a stand-in, and for the project's .env file.
func (p *Program) BrokenLogins() (warnings []string) {
	for _, l := range append(p.logins(), login{filepath.Join(p.dir, ".env"), "put the real key there"}) {
		if wiring.HasStandIn(string(environ.ReadFile(l.path))) {
			warnings = append(warnings, fmt.Sprintf("warning: %s has a stand-in for a key, which fails without clawd: %s", l.path, l.remedy))
		}
	}
	return warnings
}
