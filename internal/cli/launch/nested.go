package launch

import (
	"bufio"
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/internal/cli/launch/proxy"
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
	conn, err := proxy.Establish(w)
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

	survivors := r.family.AwaitStragglers(ctx)
	report, err := k.report(ctx, r)
	report.Survivors = survivors
	if survivors == 0 && len(r.owners) > 0 {
		_ = k.state.RemoveRunBudgets(ctx, r.session) // The outermost run tries again.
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
	k.nameAgent(ctx, r)
	if r.Plan, err = k.nestedShare(r); err != nil {
		return nil, err
	}
	if r.TagFromGit && !parent.TagFromGit {
		r.Tag, r.TagFromGit, r.tag = parent.Tag, false, parent.tag
	}
	if err := errors.Join(k.openNestedBudgets(ctx, r), k.openRunBudget(ctx, r)); err != nil {
		return nil, err
	}
	return r, r.prepareNested()
}

// nestedShare returns the smallest share that applies to a nested run. A plan makes calls free, so
// only the user can introduce one: with the outer run, or with the stored terms of the agent.
func (k *keeper) nestedShare(r *run) (int, error) {
	outer, stored := r.parent.Plan, k.shelf.Share(r.Agent, 0)
	share := cmp.Or(outer, stored)
	if share == 0 && r.Plan > 0 {
		return 0, notNested("--plan")
	}
	for _, other := range []int{stored, r.Plan} {
		if other > 0 {
			share = min(share, other)
		}
	}
	return share, nil
}

// prepareNested applies the adapter to a program whose calls take the way of the parent's calls.
func (r *run) prepareNested() error {
	r.wiring = r.parent.wiring.Nest(r.session)
	return invalid(r.program.PrepareNested(r.wiring, r.startOptions(), r.parent.program))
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
	default:
		return nil
	}
	return notNested(flag)
}

func notNested(flag string) error {
	return fmt.Errorf("%w: a run inside another run cannot change how calls are metered: give %s to the outer clawd run or clawd cap", ErrInvalid, flag)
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
