package launch

import (
	"cmp"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// adapter knows how one program can be given a gateway, a proxy or a background server. It keeps the calls of the program inside
// the run, or warns before the program starts. It never writes the user's files.
type adapter interface {
	// inspect reads the settings of the program before the run listens. It fills in p.variables and p.gateways.
	inspect(p *program)
	// prepare changes the arguments and the variables of the program, which by then are those of the run.
	prepare(p *program, r *run) error
}

// knownProgram is a program with an adapter.
type knownProgram struct {
	names      []string // of the command and of its package
	newAdapter func() adapter
	// isAgent reports that the program calls models, and sends these calls to the proxy in its environment.
	isAgent bool
	// reactsTo is an upstream whose base URL changes the behaviour of the program if the variable is set at all.
	reactsTo string
}

var knownPrograms = []knownProgram{
	{names: []string{"claude", "claude-code"}, newAdapter: func() adapter { return new(claudeCode) }, isAgent: true},
	{names: []string{"codex"}, newAdapter: func() adapter { return new(codex) }, isAgent: true},
	// Gemini CLI takes the variable for the choice of another login.
	{names: []string{"gemini", "gemini-cli"}, newAdapter: func() adapter { return geminiCLI{} }, isAgent: true, reactsTo: gemini},
	{names: []string{"opencode", "opencode-ai"}, newAdapter: func() adapter { return opencode{} }, isAgent: true},
	{names: []string{"cline"}, newAdapter: func() adapter { return cline{} }, isAgent: true},
	// OpenClaw takes the URL for that of another provider, and turns off the web search of OpenAI.
	{names: []string{"openclaw"}, newAdapter: func() adapter { return openClaw{} }, isAgent: true, reactsTo: openAI},
	{names: []string{"aider"}, newAdapter: func() adapter { return aider{} }, isAgent: true},
	{names: []string{"tmux"}, newAdapter: func() adapter { return tmux{} }},
}

// noSettings is the adapter of all other programs.
type noSettings struct{}

func (noSettings) inspect(*program) {}

func (noSettings) prepare(*program, *run) error { return nil }

// gateway is a base URL that the settings of a program name.
type gateway struct {
	upstream, url string
	source        string // the file or the flag
}

// program is what a run starts.
type program struct {
	knownProgram
	adapter adapter
	name    string
	args    []string
	first   int // the index of the program's first own argument, which follows a launcher such as npx
	env     environment
	dir     string

	// variables are those that the settings of the program put in place of the environment.
	variables environment
	gateways  []gateway
	added     []string // the flags that the adapter has added
	notices   []string
}

func newProgram(o *opening) *program {
	p := &program{args: slices.Clone(o.Args), env: parseEnvironment(o.Env), dir: o.Dir, adapter: noSettings{}, variables: environment{}}
	p.name, p.first = programName(p.args)
	for _, known := range knownPrograms {
		if slices.Contains(known.names, p.name) {
			p.knownProgram, p.adapter = known, known.newAdapter()
		}
	}
	return p
}

// programName returns the name of the program in a command line, and the index of its first argument. It looks through the
// launchers of npm packages.
func programName(args []string) (name string, first int) {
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

func (p *program) notify(format string, args ...any) {
	if notice := fmt.Sprintf(format, args...); !slices.Contains(p.notices, notice) {
		p.notices = append(p.notices, notice)
	}
}

func (p *program) warn(format string, args ...any) { p.notify("warning: "+format, args...) }

// warnOfServer says that another process makes the calls of the program.
func (p *program) warnOfServer(command, remedy string) {
	p.warn("%s sends its work to a server outside of this run, whose calls are not limited: %s", command, remedy)
}

func (p *program) addGateway(upstream, url, source string) {
	if url != "" {
		p.gateways = append(p.gateways, gateway{upstream, url, source})
	}
}

// hostOf returns the part of a URL that contains no secret.
func hostOf(address string) string {
	if u, err := url.Parse(address); err == nil && u.Host != "" {
		return u.Scheme + "://" + u.Host
	}
	return "an address that clawd cannot read"
}

// options returns the arguments of the program before --.
func (p *program) options() []string {
	own := p.args[p.first:]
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
func (p *program) values(flags ...string) []string {
	var values []string
	for at := range p.options() {
		if value, length := flagAt(p.options(), at, flags); length > 0 {
			values = append(values, value)
		}
	}
	return values
}

// value returns the last value of a flag, or "".
func (p *program) value(flags ...string) string {
	values := append([]string{""}, p.values(flags...)...)
	return values[len(values)-1]
}

// has reports whether the program has one of some flags or words.
func (p *program) has(flags ...string) bool {
	return slices.ContainsFunc(p.options(), func(option string) bool {
		name, _, _ := strings.Cut(option, "=")
		return slices.Contains(flags, name)
	})
}

// command returns the first argument that is neither a flag nor the value of one of valued, or "".
func (p *program) command(valued ...string) string {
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
func (p *program) removeFlag(flag string) {
	for at := 0; at < len(p.options()); {
		if _, length := flagAt(p.options(), at, []string{flag}); length > 0 {
			p.args = slices.Delete(p.args, p.first+at, p.first+at+length)
		} else {
			at++
		}
	}
}

// addFlag inserts a flag and its value before the own argument with an index.
func (p *program) addFlag(at int, flag string, value ...string) {
	p.args = slices.Insert(p.args, p.first+at, append([]string{flag}, value...)...)
	if !slices.Contains(p.added, flag) {
		p.added = append(p.added, flag)
	}
}

func (p *program) home() string {
	home, _ := os.UserHomeDir() // Without a home, the program has no settings there.
	if runtime.GOOS == "windows" {
		return home
	}
	return cmp.Or(p.env["HOME"], home)
}

// place returns the path in a variable if that is set, and otherwise a path below the home directory.
func (p *program) place(variable string, belowHome ...string) string {
	if path := p.env[variable]; path != "" {
		return resolvePath(p.dir, path)
	}
	return filepath.Join(p.home(), filepath.Join(belowHome...))
}
