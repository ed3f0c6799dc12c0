package launch

import (
	"bufio"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// maxSessionBytes is the length of the longest session that a node accepts.
const maxSessionBytes = 64

// joinOuterRun connects to the keeper of the run in the environment.
func joinOuterRun(ctx context.Context) (*link, error) {
	request, err := controlRequest(ctx, http.MethodPost, nestPath, nil)
	if err != nil {
		return nil, err
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", request.URL.Host)
	if err != nil {
		return nil, outerRunError(err)
	}
	reader := bufio.NewReader(conn)
	var answer *http.Response
	if err = request.Write(conn); err == nil {
		answer, err = http.ReadResponse(reader, request) // The messages follow the header, so the body stays unread.
	}
	if err == nil && answer.StatusCode != http.StatusOK {
		err = errors.New(answer.Status)
	}
	if err != nil {
		return nil, errors.Join(outerRunError(err), conn.Close())
	}
	return &link{Reader: reader, WriteCloser: conn}, nil
}

// serveNested serves a run that a program of the parent has started, until the program of the new run has ended.
func (k *keeper) serveNested(w http.ResponseWriter, request *http.Request, parent *run) {
	conn, err := establish(w)
	if err != nil {
		return
	}
	defer conn.Close() //nolint:errcheck // The nested run reports a lost message.
	ctx := context.WithoutCancel(request.Context())
	to, from := gob.NewEncoder(conn), gob.NewDecoder(conn)
	var o opening
	if from.Decode(&o) != nil {
		return
	}
	r, err := k.openNested(ctx, parent, &o)
	if err != nil {
		_ = to.Encode(start{Failure: remote(err)})
		return
	}
	k.mu.Lock()
	k.nested[r.session] = r
	k.joined++
	k.mu.Unlock()
	r.awaitProgram(to, from)

	survivors := awaitStragglers(ctx, r.session)
	report, err := k.report(ctx, r)
	report.Survivors = survivors
	if survivors == 0 && len(r.owners) > 0 {
		_ = k.state.removeRunBudgets(ctx, r.session) // The outermost run tries again.
	}
	k.mu.Lock()
	if survivors == 0 {
		delete(k.nested, r.session)
	}
	k.joined--
	k.mu.Unlock()
	_ = to.Encode(ending{report, remote(err)})
}

// openNested prepares a run inside another one. Its calls take the way of the outer calls, and the outer agent pays for them.
func (k *keeper) openNested(ctx context.Context, parent *run, o *opening) (*run, error) {
	if err := k.root.checkNested(&o.Request); err != nil {
		return nil, err
	}
	parent.mu.Lock()
	parent.children++
	session := parent.session + "." + strconv.Itoa(parent.children)
	parent.mu.Unlock()
	if len(session) > maxSessionBytes {
		return nil, fmt.Errorf("%w: too many runs are nested in each other: look for a script that starts itself", ErrInvalid)
	}
	r, err := newRun(o, session)
	if err != nil {
		return nil, err
	}
	r.parent = parent
	r.owners = slices.Clone(parent.owners)
	r.Exact = r.Exact || parent.Exact
	r.Plan = min(parent.Plan, r.Plan)
	if r.Plan == 0 {
		r.Plan = parent.Plan
	}
	if r.TagFromGit && !parent.TagFromGit {
		r.Tag, r.TagFromGit, r.tag = parent.Tag, false, parent.tag
	}
	if err := errors.Join(k.openNestedBudgets(ctx, r), k.openRunBudget(ctx, r)); err != nil {
		return nil, err
	}
	return r, r.prepareNested()
}

// prepareNested applies the adapter to a program whose calls take the way of the parent's calls.
func (r *run) prepareNested() error {
	r.program.adapter.inspect(r.program)
	r.wiring = r.parent.wiring.nest(r)
	return r.prepare(r.nestedEnvironment())
}

// checkNested refuses the flags of a nested run that would change how the outermost run r meters calls.
func (r *run) checkNested(nested *Request) error {
	adds := func(inner, outer []string) bool {
		return slices.ContainsFunc(inner, func(value string) bool { return !slices.Contains(outer, value) })
	}
	var flag string
	switch {
	case adds(nested.Models, r.Models):
		flag = "--model"
	case adds(nested.Free, r.Free):
		flag = "--free"
	case adds(nested.ModelMap, r.ModelMap):
		flag = "--model-map"
	case nested.Plan > 0 && r.Plan == 0:
		flag = "--plan"
	default:
		return nil
	}
	return fmt.Errorf("%w: a run inside another run cannot change how calls are metered: give %s to the outer clawd run", ErrInvalid, flag)
}

// nest returns the wiring of a run inside the one of w.
func (w *wiring) nest(r *run) *wiring {
	nested := *w
	nested.session = r.session
	nested.isNested = true
	nested.dotenvs = nil // The outer run has warned of them.
	nested.adapt(r.program, r.BaseURLs)
	return &nested
}

// nestedEnvironment returns the variables of a nested run, with the changes that programs have made since the start of its parent.
func (r *run) nestedEnvironment() environment {
	before, now := r.parent.program.env, r.program.env
	env := r.wiring.environment()
	for name := range before {
		if _, kept := now[name]; !kept {
			delete(env, name)
		}
	}
	changed := maps.Clone(now)
	maps.DeleteFunc(changed, func(name, value string) bool {
		old, existed := before[name]
		return existed && old == value
	})
	maps.Copy(env, changed)
	r.wiring.connect(env)
	maps.Copy(changed, r.program.variables)
	for _, u := range r.wiring.upstreams {
		for _, name := range u.urlVariables() {
			if url := changed[name]; url != "" && !u.Local {
				r.program.addGateway(u.Name, url, name)
			}
		}
	}
	return env
}

// runOf returns the run with a session. A process that has outlived a nested run belongs to the nearest run around it.
func (k *keeper) runOf(session string) *run {
	k.mu.Lock()
	defer k.mu.Unlock()
	for {
		if r := k.nested[session]; r != nil {
			return r
		}
		dot := strings.LastIndexByte(session, '.')
		if dot < 0 {
			return k.root
		}
		session = session[:dot]
	}
}

func (k *keeper) hasNestedRuns() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.joined > 0
}

// includesSession reports whether a session is that of a run, or of a run inside it.
func includesSession(outer, session string) bool {
	return session == outer || strings.HasPrefix(session, outer+".")
}
