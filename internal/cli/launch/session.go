package launch

import (
	"cmp"
	"encoding/gob"
	"fmt"
	"strings"
	"sync"
	"time"
)

// run is one start of a program: the outermost one of a keeper, or one inside it.
type run struct {
	Request
	session string
	began   time.Time
	parent  *run
	program *program
	wiring  *wiring
	tag     func() string
	// owners are the names under which the node of the state keeps the budgets of this run and of the runs around it.
	owners []string

	mu       sync.Mutex
	tally    tally
	children int
	told     map[string]int // see advice
}

func newRun(request *opening, session string) (*run, error) {
	r := &run{Request: request.Request, session: session, began: time.Now(), told: map[string]int{}}
	r.program = newProgram(request)
	r.Agent = cmp.Or(r.Agent, r.program.name)
	r.tag = func() string { return r.Tag }
	if r.TagFromGit {
		r.tag = gitTag(request.Dir, r.program.env)
	}
	if r.Tag != fitTag(r.Tag) {
		return nil, fmt.Errorf("%w: a tag has at most %d bytes of text without control characters: shorten --tag", ErrInvalid, maxTagBytes)
	}
	return r, nil
}

// prepare completes the command line and the variables of the program.
func (r *run) prepare(env environment) error {
	p := r.program
	p.env = env
	for _, name := range r.wiring.unreachableVariables() {
		p.warn("a .env file sets %s to plain HTTP or to this machine, so these calls are not limited: export the variable before clawd run", name)
	}
	err := p.adapter.prepare(p, r)
	for _, g := range p.gateways {
		if !r.wiring.meters(g.url) && !strings.Contains(g.url, r.wiring.addr) {
			p.warn("%s sends calls to %s, which this run does not limit: %s", g.source, hostOf(g.url), r.wiring.remedyFor(g))
		}
	}
	return err
}

// awaitProgram lets Run start the program, and returns when the program has ended or Run has been killed.
func (r *run) awaitProgram(to *gob.Encoder, from *gob.Decoder) {
	if to.Encode(r.program.start()) == nil {
		_ = from.Decode(new(bool)) // An error means that Run has gone, and its program has got SIGTERM.
	}
}
