package launch

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"

	"github.com/openclaw/clawd/internal/cli/launch/adapter"
	"github.com/openclaw/clawd/internal/cli/launch/shim"
	"github.com/openclaw/clawd/internal/format/shell"
)

// writeShims puts clawd in front of the installed agents, for the processes of the run. An agent with
// stored terms gets a nested run, and another agent gets only its adapter.
func (k *keeper) writeShims() error {
	if runtime.GOOS == "windows" { // A process cannot become another program there.
		return nil
	}
	r := k.root
	for _, name := range append(adapter.AgentCommands(), "ollama") {
		path, err := exec.LookPath(name)
		if err != nil || shim.Is(path) || name == adapter.CommandOf(r.program.Name) {
			continue
		}
		flags := []string{"--" + shim.AdaptFlag}
		if _, hasTerms := k.shelf.Plan(name); hasTerms && name != r.Agent {
			flags = append(r.inheritedFlags(), "--"+shim.RunFlag)
		}
		dir, err := shim.WriteForRun(k.scratch.Dir, k.clawd, name, flags)
		if err != nil {
			return fmt.Errorf("cannot write the files of the run: %w", err)
		}
		r.wiring.SearchPaths.Prepend("PATH", dir)
	}
	return nil
}

// inheritedFlags returns the choices that also apply to an agent that the program starts.
func (r *Request) inheritedFlags() (flags []string) {
	if r.BaseURLs != "" {
		flags = append(flags, "--base-urls="+r.BaseURLs)
	}
	if r.WrapUp {
		flags = append(flags, "--wrap-up")
	}
	if r.NoDisplay {
		flags = append(flags, "--no-display")
	}
	return flags
}

// findProgram removes the shim of a program from the PATH of this process, and returns the file that a command line starts.
func findProgram(args []string) (string, error) {
	name, _ := adapter.ProgramName(args)
	path, err := shim.Behind(adapter.CommandOf(name), args[0])
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrCannotStart, err)
	}
	return path, nil
}

// BecomeAgent replaces this process with an agent, to which the run around this process has applied its adapter. If that run does
// not answer, the agent starts unchanged after a warning. BecomeAgent returns only with an error.
func BecomeAgent(ctx context.Context, args []string, stderr io.Writer) error {
	path, err := findProgram(args)
	if err != nil {
		return err
	}
	s, err := askForStart(ctx, args)
	if err != nil {
		warning := fmt.Sprintf("warning: %s cannot reach its clawd run, so its calls may not be limited: pass the variables CLAWD_RUN_* on to it", args[0])
		s = start{Args: args, Env: os.Environ(), Notices: []string{warning}}
	}
	if err := s.announce(stderr); err != nil {
		return err
	}
	return s.become(path)
}

// StartWithoutBudget serves a shim whose agent has lost its last budget. It replaces this process
// with a command that calls no model, and refuses any other command.
func StartWithoutBudget(agent string, args []string) error {
	if !adapter.NewProgram(args, nil, "").NeedsNoModel {
		return NoBudgetError(agent)
	}
	path, err := findProgram(args)
	if err != nil {
		return err
	}
	s := start{Args: args, Env: os.Environ()}
	return s.become(path)
}

// NoBudgetError says why a capped agent does not start.
func NoBudgetError(agent string) error {
	return fmt.Errorf("%s does not start, because its cap has no budget: run clawd cap %[1]s --budget 5/day, or clawd cap --undo %[1]s", shell.Quote(agent))
}

// become replaces this process with a program, and returns only with an error.
func (s *start) become(path string) error {
	err := syscall.Exec(path, s.Args, s.Env)
	if errors.Is(err, syscall.ENOEXEC) { // The caller's shell would have run a script that names no interpreter.
		err = syscall.Exec("/bin/sh", append([]string{"sh", path}, s.Args[1:]...), s.Env)
	}
	return fmt.Errorf("%w: %s: %w", ErrCannotStart, path, err)
}

func askForStart(ctx context.Context, args []string) (s start, err error) {
	var question bytes.Buffer
	if err := gob.NewEncoder(&question).Encode(newOpening(Request{Args: args})); err != nil {
		return s, err
	}
	answer, err := askOuterRun(ctx, http.MethodPost, adaptPath, &question)
	if err == nil {
		err = gob.NewDecoder(strings.NewReader(answer)).Decode(&s)
	}
	return s, err
}

// serveShim applies the adapter of an agent that a process of the run starts. The agent shares the session and the flags of the run.
func (r *run) serveShim(w http.ResponseWriter, request *http.Request) {
	var o opening
	if err := gob.NewDecoder(request.Body).Decode(&o); err != nil || len(o.Args) == 0 {
		http.Error(w, "the request names no program", http.StatusBadRequest)
		return
	}
	agent := &run{Request: r.Request, session: r.session, parent: r, program: adapter.NewProgram(o.Args, o.Env, o.Dir)}
	err := agent.prepareNested()
	s := startOf(agent.program)
	s.Failure = remote(err)
	_ = gob.NewEncoder(w).Encode(s) // The shim warns of a lost answer.
}
