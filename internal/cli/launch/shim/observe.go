package shim

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/cli/launch/proc"
)

// shellTimeout ends a shell whose startup files wait for something.
const shellTimeout = 20 * time.Second

// sighting is what the name of the agent means in one kind of shell.
type sighting struct {
	answered bool
	file     string // that PATH has for the name
	// meaning is the answer of command -v: the file, the definition of an alias, or the bare name
	// of a function.
	meaning string
}

// Sightings are the answers of the user's shell. Terminals start an interactive shell on Linux, and
// an interactive login shell on macOS. Editors pass a command to a login shell.
type Sightings struct{ interactive, interactiveLogin, login sighting }

func (s Sightings) all() []sighting { return []sighting{s.interactive, s.interactiveLogin, s.login} }

// Observe asks new shells what the name of the agent means. It does not start the agent.
func (l *Lasting) Observe(ctx context.Context) (seen Sightings) {
	ctx, cancel := context.WithTimeout(ctx, shellTimeout)
	defer cancel()
	var shells sync.WaitGroup
	shells.Go(func() { seen.interactiveLogin = l.ask(ctx, "-l", "-i") })
	shells.Go(func() { seen.login = l.ask(ctx, "-l") })
	seen.interactive = l.ask(ctx, "-i")
	shells.Wait()
	return seen
}

// The questions write two lines and a full stop into a file, because startup files print, too.
const (
	posixQuestion = `{ command -v %[1]s || echo; /bin/sh -c 'command -v %[1]s' || echo; echo .; } >> %[2]s`
	fishQuestion  = `begin; functions -q %[1]s; and echo %[1]s; or command -v %[1]s; or echo; command -v %[1]s; or echo; echo .; end >> %[2]s`
)

func (l *Lasting) ask(ctx context.Context, flags ...string) sighting {
	answer, err := os.CreateTemp(l.dir, ".answer")
	if err != nil {
		return sighting{}
	}
	_ = answer.Close()             // Nothing was written.
	defer os.Remove(answer.Name()) //nolint:errcheck // Remove deletes the whole directory.
	question := posixQuestion
	if userShell() == "fish" {
		question = fishQuestion
	}
	question = fmt.Sprintf(question, l.Agent, quote(answer.Name()))
	shell := exec.CommandContext(ctx, cmp.Or(os.Getenv("SHELL"), "/bin/sh"), append(flags, "-c", question)...)
	shell.Env = append(os.Environ(), "PATH="+pathWithoutShims(l.Agent)) // A new terminal inherits no shim.
	proc.Detach(shell)                                                  // The shell would take over the terminal.
	shell.Cancel = func() error { return proc.KillDetached(shell.Process) }
	_ = shell.Run() // Only a complete answer counts.

	text, isComplete := strings.CutSuffix(string(environ.ReadFile(answer.Name())), "\n.\n")
	end := strings.LastIndexByte(text, '\n')
	if !isComplete || end < 0 {
		return sighting{}
	}
	return sighting{answered: true, meaning: text[:end], file: text[end+1:]}
}

func (l *Lasting) isShim(path string) bool { return isSameFile(path, l.Path()) }

// judge tells whether a shell starts the agent under its cap.
func (l *Lasting) judge(s sighting) Start {
	command := s.command()
	switch {
	case !s.answered:
		return Start{Capped: Unknown, Remedy: "the shell has not answered: type " + l.Agent + " must print " + l.Path()}
	case s.meaning == l.Agent:
		return Start{Capped: Unknown, Remedy: "make the function " + l.Agent + " call " + quote(l.Path())}
	case filepath.Base(command) == "clawd", l.isShim(command):
		return Start{Capped: Yes}
	case s.isAlias() && command != l.Agent:
		return Start{Capped: No, Remedy: "remove the alias " + l.Agent + ", or make it call " + quote(l.Path())}
	case l.isShim(s.file):
		return Start{Capped: Yes}
	}
	files := strings.Join(startupFiles(userShell()), " and ")
	return Start{Capped: No, Remedy: "repeat clawd cap " + quote(l.Agent) + ", or end " + files + " with: " + l.pathCommand()}
}

func (s sighting) isAlias() bool { return strings.HasPrefix(s.meaning, "alias ") }

// command returns the first word of an alias that is no assignment, or "".
func (s sighting) command() string {
	if !s.isAlias() {
		return ""
	}
	_, definition, _ := strings.Cut(s.meaning, "=")
	home := os.Getenv("HOME")
	plain := strings.NewReplacer(`'`, "", `"`, "", `\`, "", "~", home, "$HOME", home)
	for word := range strings.FieldsSeq(definition) {
		word = plain.Replace(word)
		isPrefix := word == "command" || word == "env" || strings.Contains(word, "=")
		if !isPrefix {
			return word
		}
	}
	return ""
}
