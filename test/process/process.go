package process

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// killAfter is how long Stop waits for a server to exit before it kills it. It is long, because the machine may be busy.
const killAfter = time.Minute

// Command describes a server to start.
type Command struct {
	Argv []string
	Dir  string   // working directory; default: the caller's
	Env  []string // added to the caller's environment
	Log  string   // file that gets standard output and error; created
	// Within runs the function that starts the process, for example inside a network namespace. Default: as it is.
	Within func(start func() error) error
	// HTTP asks /readyz. Default: http.DefaultClient.
	HTTP *http.Client
}

// Process is a server that was started.
type Process struct {
	cmd    *exec.Cmd
	log    string
	http   *http.Client
	exited chan struct{} // closed when the process has ended
}

// Start starts a server without waiting until it is ready.
func Start(c Command) (*Process, error) {
	log, err := os.Create(c.Log)
	if err != nil {
		return nil, err
	}
	p := &Process{cmd: exec.Command(c.Argv[0], c.Argv[1:]...), log: c.Log, http: c.HTTP, exited: make(chan struct{})}
	if p.http == nil {
		p.http = http.DefaultClient
	}
	p.cmd.Dir = c.Dir
	p.cmd.Env = append(os.Environ(), c.Env...)
	p.cmd.Stdout, p.cmd.Stderr = log, log
	// With its own process group, the server does not receive Ctrl-C, and the caller stops its servers in order.
	p.cmd.SysProcAttr = EndsWithParent()
	p.cmd.SysProcAttr.Setpgid = true
	start := p.cmd.Start
	if c.Within != nil {
		start = func() error { return c.Within(p.cmd.Start) }
	}
	if err := errors.Join(start(), log.Close()); err != nil {
		return nil, fmt.Errorf("start %s: %w", c.Argv[0], err)
	}
	go func() {
		_ = p.cmd.Wait() // ExitCode reports the result
		close(p.exited)
	}()
	return p, nil
}

// WaitReady waits until /readyz at url returns 200. The error contains the log of the server.
func (p *Process) WaitReady(ctx context.Context, url string) error {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		if p.ready(ctx, url) {
			return nil
		}
		select {
		case <-tick.C:
		case <-p.exited:
			return fmt.Errorf("the server ended before it was ready; it said:\n%s", p.Log())
		case <-ctx.Done():
			return fmt.Errorf("%s is not ready: %w; the server said:\n%s", url, ctx.Err(), p.Log())
		}
	}
}

// readyTimeout limits one request to /readyz.
const readyTimeout = 5 * time.Second

func (p *Process) ready(ctx context.Context, url string) bool {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/readyz", nil)
	if err != nil {
		return false
	}
	resp, err := p.http.Do(req)
	if err != nil {
		return false
	}
	return resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
}

// Stop sends SIGTERM and waits. It kills a server that does not exit, and returns an error. It may be called repeatedly.
func (p *Process) Stop() error {
	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	select {
	case <-p.exited:
		return nil
	case <-time.After(killAfter):
	}
	if err := p.cmd.Process.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	<-p.exited
	return fmt.Errorf("still running %s after SIGTERM: killed; it said:\n%s", killAfter, p.Log())
}

// Kill sends SIGKILL, as in a crash, and waits for the end of the process.
func (p *Process) Kill() error {
	if err := p.Signal(syscall.SIGKILL); err != nil {
		return err
	}
	<-p.exited
	return nil
}

// Signal sends a signal. It is not an error if the server has ended.
func (p *Process) Signal(s os.Signal) error {
	if err := p.cmd.Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	return nil
}

// Exited is closed when the server has ended.
func (p *Process) Exited() <-chan struct{} { return p.exited }

// ExitCode returns the exit code, or -1 if the server runs or was ended by a signal.
func (p *Process) ExitCode() int {
	select {
	case <-p.exited:
		return p.cmd.ProcessState.ExitCode()
	default:
		return -1
	}
}

// PID returns the process ID of the server.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Log returns the output of the server.
func (p *Process) Log() string {
	said, err := os.ReadFile(p.log)
	if err != nil {
		return err.Error()
	}
	return string(said)
}

// WriteFile is os.WriteFile for a file that the test executes afterwards. A child process that another goroutine starts during
// the write would inherit the descriptor for a moment, and the kernel would then refuse to execute the file ("text file busy").
func WriteFile(path string, content []byte, mode os.FileMode) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(path, content, mode)
}
