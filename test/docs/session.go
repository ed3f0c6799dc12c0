package docs

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/test/process"
)

// shell runs the commands. `make mac-test` chooses zsh.
var shell = cmp.Or(os.Getenv("TEST_SHELL"), "bash")

const (
	commandLimit  = 5 * time.Minute // not for commands that compile
	readyLimit    = 2 * time.Minute
	convergeLimit = time.Minute
)

// session types the commands of one page.
type session struct {
	dir   string // where the commands run
	bin   string // is first on the PATH, and receives what make install builds
	logs  string // where the nodes write
	ports *ports
	nodes []*process.Process

	exported []string // NAME=VALUE of the page's export and source commands
	settings []string // NAME=VALUE for the nodes, such as the address of a mock
}

// run types the steps in order and stops at the first that does not do what the
// page says.
func (s *session) run(ctx context.Context, steps []step) error {
	for _, st := range steps {
		if err := s.step(ctx, st); err != nil {
			return fmt.Errorf("line %d: $ %s\n%w%s", st.line, st.command, err, s.said())
		}
	}
	return nil
}

// said returns the logs of the nodes, for the report of a failure.
func (s *session) said() string {
	var b strings.Builder
	for i, p := range s.nodes {
		fmt.Fprintf(&b, "\nnode %d logged:\n%s", i, p.Log())
	}
	return b.String()
}

// stop ends the nodes, the last started first.
func (s *session) stop() error {
	var errs []error
	for i := len(s.nodes) - 1; i >= 0; i-- {
		errs = append(errs, s.nodes[i].Stop())
	}
	return errors.Join(errs...)
}

func (s *session) step(ctx context.Context, st step) error {
	command, err := s.ports.used(st.command)
	if err != nil {
		return err
	}
	if startsNode(command) {
		return s.start(ctx, command)
	}
	deadline := time.Now().Add(convergeLimit)
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		err := s.try(ctx, command, st.want)
		if err == nil || !onlyReads(st.command) || time.Now().After(deadline) {
			return err
		}
		<-tick.C
	}
}

var server = regexp.MustCompile(`^(\w+=\S+ )*(clawd serve|make run|bin/plans)`)

// startsNode reports whether a command is a server that does not return.
func startsNode(command string) bool {
	return server.MatchString(command)
}

var changes = regexp.MustCompile(` (-X|-d|-T|-F|--json|--data[a-z-]*|--request|--upload-file)\b`)

// onlyReads reports whether running a command again changes nothing.
func onlyReads(command string) bool {
	if strings.HasPrefix(command, "curl ") {
		return !changes.MatchString(command)
	}
	verbs := []string{"status", "members", "peek", "kv get", "kv list", "policy get", "policy list", "budget list", "team show", "usage --"}
	for _, verb := range verbs {
		if strings.HasPrefix(command, "clawd "+verb) {
			return true
		}
	}
	return false
}

var httpFlag = regexp.MustCompile(`--http-addr[ =](\S+)`)

// start runs a node and returns when it is ready.
func (s *session) start(ctx context.Context, command string) error {
	env, err := s.defaults()
	if err != nil {
		return err
	}
	public, err := s.ports.addr("8080")
	if err != nil {
		return err
	}
	if m := httpFlag.FindStringSubmatch(command); m != nil {
		public = m[1]
	}
	p, err := process.Start(process.Command{
		Argv: []string{shell, "-c", "exec env " + strings.TrimSuffix(strings.TrimSpace(command), "&")},
		Dir:  s.dir,
		Env:  slices.Concat(env, s.env(), s.settings),
		Log:  filepath.Join(s.logs, fmt.Sprintf("node-%d.log", len(s.nodes))),
	})
	if err != nil {
		return err
	}
	s.nodes = append(s.nodes, p)
	if compiles.MatchString(command) {
		s.awaitBinary(ctx, p)
	}
	ctx, cancel := context.WithTimeout(ctx, readyLimit)
	defer cancel()
	return p.WaitReady(ctx, "http://"+public)
}

// compiles matches the commands that run the compiler, which has no deadline: a busy machine can
// take any time for it.
var compiles = regexp.MustCompile(`^(\w+=\S+ )*(make|go) `)

// awaitBinary waits until make has built clawd, or has ended.
func (s *session) awaitBinary(ctx context.Context, p *process.Process) {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		if _, err := os.Stat(filepath.Join(s.dir, "bin", "clawd")); err == nil {
			return
		}
		select {
		case <-tick.C:
		case <-p.Exited():
			return
		case <-ctx.Done():
			return
		}
	}
}

// env makes the commands use the binary and the state directory of this session, not those of the person who runs the test.
func (s *session) env() []string {
	return []string{"PATH=" + s.bin + string(os.PathListSeparator) + os.Getenv("PATH"), "GOBIN=" + s.bin, "XDG_STATE_HOME=" + s.logs}
}

// defaults are the settings of a node that has no flags for them: the default
// ports of the page's world.
func (s *session) defaults() ([]string, error) {
	var env []string
	for name, port := range map[string]string{"HTTP_ADDR": "8080", "PEER_ADDR": "8081", "GOSSIP_ADDR": "7946"} {
		a, err := s.ports.addr(port)
		if err != nil {
			return nil, err
		}
		env = append(env, "CLAWD_"+name+"="+a)
	}
	return env, nil
}

var exports = regexp.MustCompile(`^export (\w+)=`)

// try runs a command once and compares what it prints.
func (s *session) try(ctx context.Context, command string, want []string) error {
	public, err := s.ports.addr("8080")
	if err != nil {
		return err
	}
	if !compiles.MatchString(command) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, commandLimit)
		defer cancel()
	}
	variable := exports.FindStringSubmatch(command)
	if variable != nil { // each command has a shell of its own
		command += " && printenv " + variable[1]
	}
	file, sources := strings.CutPrefix(command, "source ")
	if sources {
		command += ` && for name in $(sed -n 's/^export \([A-Za-z0-9_]*\)=.*/\1/p' ` + file + `); do echo "$name=$(printenv "$name")"; done`
	}
	cmd := exec.CommandContext(ctx, shell, "-c", command)
	cmd.Dir = s.dir
	cmd.Env = slices.Concat(os.Environ(), s.env(), []string{"CLAWD_ADDR=http://" + public}, s.exported)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	err = cmd.Run()
	got := s.ports.shown(out.String())
	if err != nil {
		return fmt.Errorf("%w; it printed:\n%s", err, got)
	}
	if variable != nil {
		s.exported = append(s.exported, variable[1]+"="+strings.TrimSpace(out.String()))
		return nil
	}
	if sources {
		s.exported = append(s.exported, strings.Split(strings.TrimSpace(out.String()), "\n")...)
		return nil
	}
	if !matches(want, got) {
		return fmt.Errorf("printed:\n%s\nbut the page shows:\n%s", got, strings.Join(want, "\n"))
	}
	return nil
}
