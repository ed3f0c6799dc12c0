package launch

import (
	"encoding/gob"
	"fmt"
	"sync"
	"time"

	"github.com/openclaw/clawd/internal/cli/launch/adapter"
	"github.com/openclaw/clawd/internal/cli/launch/proc"
	"github.com/openclaw/clawd/internal/cli/launch/terms"
	"github.com/openclaw/clawd/internal/cli/launch/wiring"
	"github.com/openclaw/clawd/sidecar"
)

// run is one start of a program: the outermost one of a keeper, or one inside it.
type run struct {
	Request
	session string
	began   time.Time
	parent  *run
	family  *proc.Family
	program *adapter.Program
	wiring  *wiring.Wiring
	tag     func() string
	// owners are the names under which the node of the state keeps the budgets of this run and of the runs around it.
	owners []string

	mu       sync.Mutex
	tally    tally
	recent   terms.Recent
	children int
	told     map[string]int // see advice
}

func newRun(request *opening, session string) (*run, error) {
	r := &run{Request: request.Request, session: session, began: time.Now(), told: map[string]int{}}
	r.family = proc.NewFamily(request.Process, session)
	r.program = adapter.NewProgram(request.Args, request.Env, request.Dir)
	r.tag = func() string { return r.Tag }
	if r.TagFromGit {
		r.tag = gitTag(request.Dir, r.program.Env)
	}
	if r.Tag != fitTag(r.Tag) {
		return nil, fmt.Errorf("%w: a tag has at most %d bytes of text without control characters: shorten --tag", ErrInvalid, maxTagBytes)
	}
	return r, nil
}

// Check returns the error for which every run would refuse the request.
func (r *Request) Check() error {
	o := newOpening(*r)
	trial, err := newRun(&o, "trial")
	if err != nil {
		return err
	}
	if trial.wiring, err = trial.program.Wire(r.startOptions()); err != nil {
		return invalid(err)
	}
	trial.wiring.Key = sidecar.NewCallerKey()
	_, err = trial.sidecarSettings()
	return err
}

// startOptions returns the part of the request that decides how the program starts.
func (r *Request) startOptions() adapter.Options {
	return adapter.Options{
		Models: r.Models, BaseURLs: r.BaseURLs, NoIntercept: r.NoIntercept, HasPlan: r.Plan > 0, NoDisplay: r.NoDisplay, WrapUp: r.WrapUp,
		NoPreload: r.NoPreload,
	}
}

// invalid gives an error the kind ErrInvalid. It returns nil for nil.
func invalid(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrInvalid, err)
}

// awaitProgram lets Run start the program, and returns when the program has ended or Run has been killed.
func (r *run) awaitProgram(to *gob.Encoder, from *gob.Decoder) {
	if to.Encode(startOf(r.program)) == nil {
		_ = from.Decode(new(bool)) // An error means that Run has gone, and its program has got SIGTERM.
	}
}

func (r *Request) terms() *terms.Terms {
	return &terms.Terms{Agent: r.Agent, Budgets: r.Budgets, Plan: r.Plan, Exact: r.Exact}
}
