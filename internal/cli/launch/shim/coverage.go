package shim

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
)

// Start is one way to start an agent.
type Start struct {
	Name string
	// Capped is yes, no or unknown.
	Capped string
	// Remedy says how to cap the start, or is "" if the start is capped.
	Remedy string
}

func startOf(name string, isCapped bool, remedy string) Start {
	if isCapped {
		return Start{name, "yes", ""}
	}
	return Start{name, "no", remedy}
}

// Starts returns which starts pass through the shim. found is the file that the user's PATH has for
// the agent.
func (l *Lasting) Starts(found string) []Start {
	var files []string
	for _, edit := range l.MissingEdits() {
		files = append(files, edit.File)
	}
	starts := []Start{
		startOf("this shell and its scripts", found == l.Path(), "run: "+l.pathCommand()),
		startOf("new shells", files == nil, "end "+strings.Join(files, " and ")+" with: "+l.pathCommand()),
	}
	return append(append(starts, l.editors()...),
		Start{"cron and services", "unknown", "write the command as " + quote(l.Path())},
		Start{"npx, a full path, an SDK", "no", "put in front: clawd run --agent " + l.Agent + " --"},
		Start{"desktop apps, the web", "no", "set a limit at the provider"},
	)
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
