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
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"github.com/openclaw/clawd/internal/cli/launch/adapter"
)

// A shim is a script in PATH with the name of an installed agent. When a process of the run starts that agent, the shim asks the
// keeper to apply the adapter, and then becomes the agent. An agent does not find its own shim, because it may be a wrapper that
// looks for the next command of its name. Each shim therefore has a directory of its own.

const shimPrefix = "clawd-shim-"

// AdaptFlag is the flag of `clawd run` with which a shim calls BecomeAgent.
const AdaptFlag = "adapt"

// writeShims writes the shims of the agents in the PATH of this process.
func (r *run) writeShims() error {
	w := r.wiring
	if runtime.GOOS == "windows" { // A process cannot become another program there.
		return nil
	}
	for _, name := range adapter.AgentCommands() {
		if name == adapter.CommandOf(r.program.Name) {
			continue
		}
		if _, err := exec.LookPath(name); err != nil {
			continue
		}
		dir := filepath.Join(w.Scratch, shimPrefix+name)
		script := fmt.Appendf(nil, "#!/bin/sh\nexec %s run --%s -- %s \"$@\"\n", w.Clawd, AdaptFlag, name)
		if err := errors.Join(os.Mkdir(dir, 0o711), os.WriteFile(filepath.Join(dir, name), script, 0o700)); err != nil {
			return fmt.Errorf("cannot write the files of the run: %w", err)
		}
		w.SearchPaths.Prepend("PATH", dir)
	}
	return nil
}

// findProgram removes the shim of a program from the PATH of this process, and returns the file that a command line starts.
func findProgram(args []string) (string, error) {
	name, _ := adapter.ProgramName(args)
	isShim := func(dir string) bool { return filepath.Base(dir) == shimPrefix+name }
	if dirs := filepath.SplitList(os.Getenv("PATH")); slices.ContainsFunc(dirs, isShim) {
		_ = os.Setenv("PATH", strings.Join(slices.DeleteFunc(dirs, isShim), string(os.PathListSeparator))) // The value was valid before.
	}
	path, err := exec.LookPath(args[0])
	if err != nil && !errors.Is(err, exec.ErrDot) { // A shell, too, starts a program of the directory if PATH has it.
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
	err = syscall.Exec(path, s.Args, s.Env)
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
