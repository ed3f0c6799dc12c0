package kvstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/deciding"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/service/translate"
)

// needsDecider reports whether a write goes to the deciding node of its key.
func (s *Store) needsDecider(cond api.Condition) bool {
	return (cond.Match != nil || cond.NoneMatch != nil) && s.node.Deciders != nil && s.replica.KV.Clustered()
}

var errDiskFails = fmt.Errorf("%w: changes do not reach the disk of this node, so nothing was written", api.ErrUnavailable)

// checkDisk refuses a conditional write that would stay in memory, like a lock without an owner.
func (s *Store) checkDisk() error {
	if s.node.FlushFails() {
		return errDiskFails
	}
	return nil
}

// decideOne is decideAll for one write.
func (s *Store) decideOne(ctx context.Context, op api.Operation) (api.Written, error) {
	var out [1]api.Outcome
	err := s.decideAll(ctx, op.Put.Tenant, []api.Operation{op}, out[:])
	return out[0].Written, cmp.Or(err, out[0].Err)
}

// maxDecidedAtOnce bounds the writes of one batch that are on their way at a time.
const maxDecidedAtOnce = 128

// leadingConditions counts the first operations that go to deciding nodes, and need no order.
func (s *Store) leadingConditions(ops []api.Operation) int {
	if !s.needsDecider(ops[0].Put.Cond) {
		return 0
	}
	keys := make(map[string]bool)
	for i := range min(len(ops), maxDecidedAtOnce) {
		if put := &ops[i].Put; keys[put.Key] || !s.needsDecider(put.Cond) {
			break
		}
		keys[ops[i].Put.Key] = true
	}
	return len(keys)
}

// decideAll executes conditional writes of different keys. After an error, none has begun.
func (s *Store) decideAll(ctx context.Context, tenant string, ops []api.Operation, out []api.Outcome) error {
	sess := s.sessionOf(ctx)
	for i := range ops {
		if _, _, err := s.replica.KV.Read(s.node.Now(), tenant, ops[i].Put.Key, &sess.position); err != nil {
			return translate.Error(err)
		}
	}
	if err := s.coverReads(ctx, &sess.position); err != nil {
		return err
	}
	after := sess.Position()
	results := make([]deciding.Result, len(ops))
	decide := func(i int) {
		put := &ops[i].Put
		results[i] = s.decideWrite(ctx, &deciding.Write{
			Op: ops[i].Op, Tenant: tenant, Key: put.Key, Value: put.Value, ContentType: put.ContentType, TTL: put.TTL,
			Match: put.Cond.Match, NoneMatch: put.Cond.NoneMatch, Replicas: sess.replicas, After: after,
		})
	}
	var others sync.WaitGroup
	for i := 1; i < len(ops); i++ {
		others.Go(func() { decide(i) })
	}
	decide(0)
	others.Wait()
	for i := range results {
		r := &results[i]
		//nolint:gosec // out has an element for each operation
		out[i] = api.Outcome{Written: api.Written{Version: r.Version, Created: r.Created}, Err: r.Failure.Err()}
		sess.noteResult(r)
	}
	return nil
}

// decideWrite executes a write on its deciding node, or else on this one.
func (s *Store) decideWrite(ctx context.Context, w *deciding.Write) deciding.Result {
	r := s.Conditions.Write(ctx, w)
	switch {
	case r.Verdict == deciding.Decided:
	case ctx.Err() != nil:
		r.Failure = deciding.FailureOf(errors.Join(api.ErrUnavailable, ctx.Err()))
	default:
		batch := decidedStore{s}.Begin(ctx)
		batch.Apply(w, &r, func() bool { return true })
		r.Position = batch.Finish()
	}
	return r
}

var _ api.ConditionalSession = (*session)(nil)

// WantReplicas implements api.ConditionalSession.
func (s *session) WantReplicas(want api.Replicas) { s.replicas = want }

// Decided implements api.ConditionalSession.
func (s *session) Decided() string { return s.decided }

func (s *session) noteResult(r *deciding.Result) {
	_ = s.position.Parse(r.Position) // a node has written the text
	if !r.Replicated && r.Failure == nil && r.Stands != nil {
		s.provisional = append(s.provisional, r.Stands)
	}
	s.unreplicated = s.unreplicated || !r.Replicated
	if r.Verdict != deciding.Decided {
		s.decided = wire.DecidedLocally
	}
	s.decided = cmp.Or(s.decided, wire.DecidedByCluster)
}

// SetNew stores values unless their keys exist, for SET with NX of Redis. The keys differ, and their
// deciding nodes execute the writes. The error of a key that exists is api.ErrPrecondition.
func (s *Store) SetNew(ctx context.Context, tenant string, puts []api.Put) []error {
	ops := make([]api.Operation, len(puts))
	for i := range puts {
		ops[i] = api.Operation{Op: deciding.OpSetNew, Put: puts[i]}
	}
	sess := s.sessionOf(ctx)
	out := make([]api.Outcome, len(ops))
	err := s.decideAll(sess, tenant, ops, out)
	s.sessionless.add(s.replica.KV, sess.Position())
	errs := make([]error, len(ops))
	for i := range out {
		errs[i] = cmp.Or(err, out[i].Err)
	}
	return errs
}

// sharedPosition covers what other nodes have written for the clients of this node that have no
// session. WAIT of Redis includes these writes.
type sharedPosition struct {
	mu   sync.Mutex
	text string
}

func (p *sharedPosition) add(store *keyvalue.Store, position string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var sum keyvalue.Position
	_ = sum.Parse(p.text) // nodes have written both texts
	_ = sum.Parse(position)
	p.text = store.Text(&sum)
}

// addTo reports whether there are such writes.
func (p *sharedPosition) addTo(position *keyvalue.Position) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text != "" && position.Parse(p.text) == nil
}
