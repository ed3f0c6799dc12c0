package launch

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"

	"github.com/openclaw/clawd/internal/cli/launch/adapter"
	"github.com/openclaw/clawd/internal/cli/launch/plaintext"
	"github.com/openclaw/clawd/internal/cli/launch/proc"
	"github.com/openclaw/clawd/internal/cli/launch/runreport"
	"github.com/openclaw/clawd/internal/cli/launch/terms"
)

var (
	// ErrInvalid is the kind of errors in the options.
	ErrInvalid = terms.ErrInvalid
	// ErrCannotStart is the kind of errors that keep the program from starting. It wraps the error of package exec.
	ErrCannotStart = proc.ErrCannotStart
)

// Request is what a user asks of a run.
type Request struct {
	// Args are the program and its arguments.
	Args []string
	// Agent pays for the calls. Default: the name of the program.
	Agent string
	// Budgets replace those that the agent has for the same periods. Without any, the agent must have one.
	Budgets []terms.Budget
	// Plan is the share of a subscription that the program may use, in percent. With 0, the stored
	// share of the agent applies. Without a share, every call costs money.
	Plan int
	// Tag labels the usage. With TagFromGit, the repository and the branch of the working directory do.
	Tag        string
	TagFromGit bool
	// Models are further providers and other URLs of the known ones, as NAME=URL.
	Models []string
	// Free and ModelMap are as in sidecar.Settings.
	Free, ModelMap []string
	// Exact denies the calls whose price or upper bound is unknown, instead of admitting them under an assumption.
	Exact bool
	// NoIntercept leaves the HTTPS connections of the program alone, so that only base URLs lead to the sidecar.
	NoIntercept bool
	// NoPreload loads no code into Python and Node.js.
	NoPreload bool
	// BaseURLs is what the variables for base URLs name. By default, a known agent keeps the
	// user's variables, and other programs get ClawdURLs.
	BaseURLs string
	// NoDisplay keeps the budget off the screen of the agent. WrapUp tells the agent when the budget is nearly spent.
	NoDisplay, WrapUp bool
}

// Options describe a run.
type Options struct {
	Request
	// Keeper is the command that starts a process which calls Keep. Without it, the run is nested in that of the environment.
	Keeper []string
	// Stdin, Stdout and Stderr are the streams of the program. Notices go to Stderr.
	Stdin          io.Reader
	Stdout, Stderr io.Writer
}

// Run and its keeper exchange an opening, a start, a bool when the program has ended, and an ending. The encoding is gob, because
// arguments and variables need not be UTF-8.
type (
	opening struct {
		Request
		Env     []string
		Dir     string
		Process int
	}
	start struct {
		Args, Env []string
		Notices   []string
		Failure   *remoteError
	}
	ending struct {
		Report  *runreport.Report
		Failure *remoteError
	}
)

func newOpening(r Request) opening {
	dir, _ := os.Getwd() // Without a directory, the program has no settings of a project.
	return opening{r, os.Environ(), dir, os.Getpid()}
}

func startOf(p *adapter.Program) start {
	return start{Args: p.Args, Env: p.Env.Entries(), Notices: p.Notices}
}

// announce prints the notices, or returns why the program must not start.
func (s *start) announce(stderr io.Writer) error {
	if s.Failure != nil {
		return s.Failure
	}
	for _, notice := range s.Notices {
		fmt.Fprintf(stderr, "clawd: %s\n", plaintext.WithoutControls(notice))
	}
	return nil
}

// remoteError is an error of the keeper.
type remoteError struct {
	Text              string
	Invalid, NoBudget bool
}

func remote(err error) *remoteError {
	if err == nil {
		return nil
	}
	return &remoteError{Text: err.Error(), Invalid: errors.Is(err, ErrInvalid), NoBudget: errors.Is(err, terms.ErrNoBudget)}
}

func (e *remoteError) Error() string { return e.Text }

func (e *remoteError) Is(kind error) bool {
	if kind == terms.ErrNoBudget {
		return e.NoBudget
	}
	return e.Invalid && kind == ErrInvalid
}

// link is the connection of Run to its keeper.
type link struct {
	io.Reader
	io.WriteCloser
	process *exec.Cmd // nil for a nested run
}

// Run starts a program and returns when it has ended and its usage is recorded. The program gets the environment of this
// process without the keys, and its signals. If the program has run, the result has a Report, even with an error.
func Run(ctx context.Context, o Options) (report *runreport.Report, err error) {
	path, err := findProgram(o.Args)
	if err != nil {
		return nil, err
	}
	var l *link
	if o.Keeper == nil {
		l, err = joinOuterRun(ctx)
	} else {
		l, err = startKeeper(o.Keeper)
	}
	if err != nil {
		return nil, err
	}
	defer func() { l.close(report != nil && report.Survivors > 0) }()
	to, from := gob.NewEncoder(l), gob.NewDecoder(l)

	var s start
	if err := errors.Join(to.Encode(newOpening(o.Request)), from.Decode(&s)); err != nil {
		return nil, fmt.Errorf("the proxy of the run does not start: %w", err)
	}
	if err := s.announce(o.Stderr); err != nil {
		return nil, err
	}
	signals := proc.CatchSignals()
	defer signal.Stop(signals) // Until the usage is recorded, a late interrupt has no effect.
	exit, err := proc.Supervise(&exec.Cmd{Path: path, Args: s.Args, Env: s.Env, Stdin: o.Stdin, Stdout: o.Stdout, Stderr: o.Stderr}, signals)
	if err != nil {
		return nil, err
	}

	var e ending
	if err := errors.Join(to.Encode(true), from.Decode(&e)); err != nil {
		return &runreport.Report{Exit: exit}, errors.New("the cost of the run is unknown, because its proxy has ended early: see clawd usage")
	}
	e.Report.Exit = exit
	if e.Failure != nil {
		return e.Report, fmt.Errorf("the cost of the run is unknown: %w", e.Failure)
	}
	return e.Report, nil
}

// startKeeper starts the keeper of an outermost run. The keeper inherits the environment, which has the keys.
func startKeeper(command []string) (*link, error) {
	cmd := exec.Command(command[0], command[1:]...)
	proc.Detach(cmd)
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	err := errors.Join(inErr, outErr)
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("cannot start the proxy of the run: %w", err)
	}
	return &link{Reader: out, WriteCloser: in, process: cmd}, nil
}

// close ends the link, and waits for a keeper that does not stay.
func (l *link) close(keeperStays bool) {
	_ = l.Close() // The keeper may have ended.
	if l.process != nil && !keeperStays {
		_, _ = io.Copy(io.Discard, l) // The keeper has reported its errors.
		_ = l.process.Wait()
	}
}
