package shim

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
)

// The values of Start.Capped.
const (
	Yes     = "yes"
	No      = "no"
	Unknown = "unknown"
)

// Start is one way to start an agent.
type Start struct {
	Name   string
	Capped string
	// Remedy says how to cap the start, or is "" if the start is capped.
	Remedy string
}

func startOf(name string, isCapped bool, remedy string) Start {
	if isCapped {
		return Start{name, Yes, ""}
	}
	return Start{name, No, remedy}
}

// Starts returns which starts pass through the shim. found is the file that the user's PATH has for
// the agent.
func (l *Lasting) Starts(found string, seen Sightings) []Start {
	current := startOf("this shell and its scripts", l.isShim(found), "run: "+l.pathCommand())
	if current.Capped == Yes { // Only a new shell can tell which aliases this shell has.
		current = l.worst(current.Name, sighting{answered: seen.interactive.answered, meaning: seen.interactive.meaning, file: found})
	}
	shells := []Start{
		current,
		l.worst("new shells", seen.interactive, seen.interactiveLogin),
		l.worst("commands of a login shell", seen.login),
	}
	return slices.Concat(shells, l.editors(), []Start{
		{"cron, mise exec, a venv", Unknown, "write the command as " + quote(l.Path())},
		{"npx, a full path, an SDK", No, "put in front: clawd run --agent " + quote(l.Agent) + " --"},
		{"desktop apps, the web", No, "set a limit at the provider"},
	})
}

// worst returns the start that several kinds of shells have in the worst case.
func (l *Lasting) worst(name string, seen ...sighting) Start {
	worst := Start{Capped: Yes}
	for _, s := range seen {
		if start := l.judge(s); start.Capped == No || worst.Capped == Yes {
			worst = start
		}
	}
	worst.Name = name
	return worst
}

// editors returns the starts by the editors that bring their own copy of the agent.
func (l *Lasting) editors() []Start {
	config, _ := os.UserConfigDir() // Without the directory, no editor has settings.
	code := filepath.Join(config, "Code", "User", "settings.json")
	zed := filepath.Join(cmp.Or(os.Getenv("XDG_CONFIG_HOME"), filepath.Join(os.Getenv("HOME"), ".config")), "zed", "settings.json")
	const registry = `"agent_servers": {"%s-acp": {"type": "registry", "env": {%q: %q}}}`
	const custom = `"agent_servers": {"%s-capped": {"type": "custom", "command": %q, "args": [%q]}}`
	switch l.Agent {
	case "claude":
		return []Start{
			l.editor("VS Code", code, fmt.Sprintf(`"claudeCode.claudeProcessWrapper": %q`, l.wrapper())),
			l.editor("Zed", zed, fmt.Sprintf(registry, l.Agent, "CLAUDE_CODE_EXECUTABLE", l.Path())),
		}
	case "codex":
		return []Start{
			l.editor("VS Code", code, fmt.Sprintf(`"chatgpt.cliExecutable": %q`, l.Path())),
			l.editor("Zed", zed, fmt.Sprintf(registry, l.Agent, "CODEX_PATH", l.Path())),
		}
	case "gemini", "cline":
		return []Start{l.editor("Zed", zed, fmt.Sprintf(custom, l.Agent, l.Path(), "--acp"))}
	case "opencode":
		return []Start{l.editor("Zed", zed, fmt.Sprintf(custom, l.Agent, l.Path(), "acp"))}
	}
	return nil
}

func (l *Lasting) editor(name, file, setting string) Start {
	settings, _ := environ.ParseJSON5(environ.ReadFile(file)) // A comment must not count as the setting.
	return startOf(name, strings.Contains(fmt.Sprint(settings), l.Path()), "add to its settings: "+setting)
}
