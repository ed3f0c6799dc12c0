package adapter

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"go.yaml.in/yaml/v3"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/cli/launch/wiring"
)

// adapter knows how one program can be given a gateway, a proxy or a background server. It keeps the calls of the program inside
// the run, or warns before the program starts. It never writes the user's files.
type adapter interface {
	// inspect reads the settings of the program before the run listens. It fills in p.variables and p.gateways.
	inspect(p *Program)
	// prepare changes the arguments and the variables of the program, which by then are those of the run.
	prepare(p *Program, r *run) error
}

// knownProgram is a program with an adapter.
type knownProgram struct {
	names      []string // of the command and of its package
	newAdapter func() adapter
	// isAgent reports that the program calls models, and sends these calls to the proxy in its environment.
	isAgent bool
	// reactsTo is an upstream whose base URL changes the behaviour of the program if the variable is set at all.
	reactsTo string
	// isHousekeeping reports a subcommand that calls no model. It may be nil.
	isHousekeeping func(*Program) bool
}

var knownPrograms = []knownProgram{
	{names: []string{"claude", "claude-code"}, newAdapter: func() adapter { return new(claudeCode) }, isAgent: true, isHousekeeping: isClaudeHousekeeping},
	{names: []string{"codex"}, newAdapter: func() adapter { return new(codex) }, isAgent: true, isHousekeeping: isCodexHousekeeping},
	// Gemini CLI takes the variable for the choice of another login.
	{names: []string{"gemini", "gemini-cli"}, newAdapter: func() adapter { return geminiCLI{} }, isAgent: true, reactsTo: wiring.Gemini},
	{names: []string{"opencode", "opencode-ai"}, newAdapter: func() adapter { return opencode{} }, isAgent: true},
	{names: []string{"cline"}, newAdapter: func() adapter { return cline{} }, isAgent: true},
	// OpenClaw takes the URL for that of another provider, and turns off the web search of OpenAI.
	{names: []string{"openclaw"}, newAdapter: func() adapter { return openClaw{} }, isAgent: true, reactsTo: wiring.OpenAI},
	{names: []string{"aider"}, newAdapter: func() adapter { return aider{} }, isAgent: true},
	{names: []string{"claude-agent-acp"}, newAdapter: embeddedClaude},
	{names: []string{"claude-code-acp"}, newAdapter: embeddedClaude},
	{names: []string{"ollama"}, newAdapter: func() adapter { return new(ollama) }},
	{names: []string{"tmux"}, newAdapter: func() adapter { return tmux{} }},
}

func embeddedClaude() adapter { return &claudeCode{isEmbedded: true} }

// AgentCommands returns the names of the commands of the known agents.
func AgentCommands() (names []string) {
	for _, known := range knownPrograms {
		if known.isAgent {
			names = append(names, known.names[0])
		}
	}
	return names
}

// CommandOf returns the command of a known package, such as claude for claude-code, and any other
// name unchanged.
func CommandOf(name string) string {
	for _, known := range knownPrograms {
		if slices.Contains(known.names, name) {
			return known.names[0]
		}
	}
	return name
}

// noSettings is the adapter of all other programs.
type noSettings struct{}

func (noSettings) inspect(*Program) {}

func (noSettings) prepare(*Program, *run) error { return nil }

// Program is what a run starts.
type Program struct {
	knownProgram
	adapter adapter
	Name    string
	Args    []string
	first   int // the index of the program's first own argument, which follows a launcher such as npx
	Env     environ.Variables
	dir     string

	// variables are those that the settings of the program put in place of the environment.
	variables environ.Variables
	gateways  []wiring.Gateway
	Added     []string // the flags that the adapter has added
	Notices   []string
	// Hints are the notices that a user needs only once for a directory.
	Hints []string
	// NeedsNoModel reports a command such as claude --version.
	NeedsNoModel bool
}

// NewProgram returns the program of a command line, with its variables and its working directory.
func NewProgram(args, env []string, dir string) *Program {
	p := &Program{Args: slices.Clone(args), Env: environ.Parse(env), dir: dir, adapter: noSettings{}, variables: environ.Variables{}}
	p.Name, p.first = ProgramName(p.Args)
	for _, known := range knownPrograms {
		if slices.Contains(known.names, p.Name) {
			p.knownProgram, p.adapter = known, known.newAdapter()
		}
	}
	asksForVersion := len(p.options()) == 1 && p.has("--version", "-v", "-V") // Beside a prompt, -v means verbose.
	isHousekeeping := p.isHousekeeping != nil && p.isHousekeeping(p)
	p.NeedsNoModel = p.isAgent && (asksForVersion || isHousekeeping || p.has("--help", "-h"))
	return p
}

// ProgramName returns the name of the program in a command line, and the index of its first argument. It looks through the
// launchers of npm packages.
func ProgramName(args []string) (name string, first int) {
	name = filepath.Base(args[0])
	if runtime.GOOS == "windows" {
		name = strings.TrimSuffix(name, filepath.Ext(name))
	}
	if name == "npx" || name == "bunx" || name == "pnpx" {
		if at := slices.IndexFunc(args[1:], func(arg string) bool { return !strings.HasPrefix(arg, "-") }); at >= 0 {
			name, _, _ = strings.Cut(filepath.Base(args[1+at]), "@")
			return name, at + 2
		}
	}
	return name, 1
}

// Notify adds a notice for the user, unless the program has it already.
func (p *Program) Notify(format string, args ...any) {
	if notice := fmt.Sprintf(format, args...); !slices.Contains(p.Notices, notice) {
		p.Notices = append(p.Notices, notice)
	}
}

func (p *Program) warn(format string, args ...any) { p.Notify("warning: "+format, args...) }

// warnOfServer says that another process makes the calls of the program.
func (p *Program) warnOfServer(command, remedy string) {
	p.warn("%s sends its work to a server outside of this run, whose calls are not limited: %s", command, remedy)
}

func (p *Program) addGateway(upstream, url, source string) {
	if url != "" {
		p.gateways = append(p.gateways, wiring.Gateway{Upstream: upstream, URL: url, Source: source})
	}
}

// options returns the arguments of the program before --.
func (p *Program) options() []string {
	own := p.Args[p.first:]
	if end := slices.Index(own, "--"); end >= 0 {
		return own[:end]
	}
	return own
}

// flagAt returns the value of the option at an index if it is one of the flags, and the number of arguments that the flag takes up.
func flagAt(options []string, at int, flags []string) (value string, length int) {
	name, value, joined := strings.Cut(options[at], "=")
	switch {
	case !slices.Contains(flags, name):
		return "", 0
	case joined:
		return value, 1
	case at+1 < len(options):
		return options[at+1], 2
	}
	return "", 0
}

// values returns the values of a flag that has several spellings.
func (p *Program) values(flags ...string) []string {
	var values []string
	for at := range p.options() {
		if value, length := flagAt(p.options(), at, flags); length > 0 {
			values = append(values, value)
		}
	}
	return values
}

// value returns the last value of a flag, or "".
func (p *Program) value(flags ...string) string {
	values := append([]string{""}, p.values(flags...)...)
	return values[len(values)-1]
}

// has reports whether the program has one of some flags or words.
func (p *Program) has(flags ...string) bool {
	return slices.ContainsFunc(p.options(), func(option string) bool {
		name, _, _ := strings.Cut(option, "=")
		return slices.Contains(flags, name)
	})
}

// beginsWith reports whether the first argument of the program is one of some words.
func (p *Program) beginsWith(words ...string) bool {
	return len(p.options()) > 0 && slices.Contains(words, p.options()[0])
}

// command returns the first argument that is neither a flag nor the value of one of valued, or "".
func (p *Program) command(valued ...string) string {
	options := p.options()
	for at := 0; at < len(options); at++ {
		if !strings.HasPrefix(options[at], "-") {
			return options[at]
		}
		if _, length := flagAt(options, at, valued); length == 2 {
			at++
		}
	}
	return ""
}

// removeFlag removes a flag with its values.
func (p *Program) removeFlag(flag string) {
	for at := 0; at < len(p.options()); {
		if _, length := flagAt(p.options(), at, []string{flag}); length > 0 {
			p.Args = slices.Delete(p.Args, p.first+at, p.first+at+length)
		} else {
			at++
		}
	}
}

// addFlag inserts a flag and its value before the own argument with an index.
func (p *Program) addFlag(at int, flag string, value ...string) {
	p.Args = slices.Insert(p.Args, p.first+at, append([]string{flag}, value...)...)
	if !slices.Contains(p.Added, flag) {
		p.Added = append(p.Added, flag)
	}
}

func (p *Program) home() string {
	home, _ := os.UserHomeDir() // Without a home, the program has no settings there.
	if runtime.GOOS == "windows" {
		return home
	}
	return cmp.Or(p.Env["HOME"], home)
}

// place returns the path in a variable if that is set, and otherwise a path below the home directory.
func (p *Program) place(variable string, belowHome ...string) string {
	if path := p.Env[variable]; path != "" {
		return environ.ResolvePath(p.dir, path)
	}
	return filepath.Join(p.home(), filepath.Join(belowHome...))
}

// readSettings reads a file of JSON, TOML or YAML, and returns nil if there is none. It warns of a file that it cannot parse.
func (p *Program) readSettings(path string) environ.Tree {
	text := environ.ReadFile(path)
	if len(bytes.TrimSpace(text)) == 0 {
		return nil
	}
	var t map[string]any
	var err error
	switch filepath.Ext(path) {
	case ".toml":
		err = toml.Unmarshal(text, &t)
	case ".yml", ".yaml":
		err = yaml.Unmarshal(text, &t)
	default:
		t, err = environ.ParseJSON5(text)
	}
	if err != nil { // The error may quote a key.
		p.warn("clawd cannot parse %s, so a gateway or a proxy in that file is not limited: correct the file", path)
	}
	return t
}
