package kvstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/conditional"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/internal/service/translate"
)

// needsDecider reports whether a write goes to the deciding node of its key.
func (s *Store) needsDecider(cond api.Condition) bool {
	return (cond.Match != nil || cond.NoneMatch != nil) && s.hasDeciders()
}

func (s *Store) hasDeciders() bool { return s.node.Deciders != nil && s.replica.KV.Clustered() }

var errDiskFails = fmt.Errorf("%w: changes do not reach the disk of this node, so nothing was written", api.ErrUnavailable)

// checkDisk refuses a conditional write that would stay in memory, like a lock without an owner.
func (s *Store) checkDisk() error {
	if s.node.FlushFails() {
		return errDiskFails
	}
	return nil
}

// checkMembers refuses a conditional write for which too few members are alive.
func (s *Store) checkMembers(w *conditional.Write) error {
	if !w.NeedsVoters() {
		return nil
	}
	if err := s.checkQuorate(); err != nil || w.Replicas == 0 {
		return err
	}
	return s.CheckReplicas(w.Replicas)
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
	writes := make([]conditional.Write, len(ops))
	keys := make([][]string, len(ops))
	replicas := s.sessionOf(ctx).replicas
	for i := range ops {
		writes[i] = writeOf(ops[i].Op, &ops[i].Put)
		writes[i].Replicas = replicas
		keys[i] = []string{ops[i].Put.Key}
	}
	results, err := s.decideWrites(ctx, tenant, writes, keys)
	for i, r := range results {
		//nolint:gosec // out has an element for each operation
		out[i] = api.Outcome{Written: api.Written{Version: r.Version, Created: r.Created}, Err: r.Failure.Err()}
	}
	return err
}

func writeOf(op string, put *api.Put) conditional.Write {
	return conditional.Write{
		Op: op, Key: put.Key, Value: put.Value, ContentType: put.ContentType, TTL: put.TTL, Match: put.Cond.Match, NoneMatch: put.Cond.NoneMatch,
	}
}

// decideWrites sends writes to their deciding nodes at once. Those nodes first learn what this node
// knows of the keys, which has a list for each write. After an error, no write has begun.
func (s *Store) decideWrites(ctx context.Context, tenant string, writes []conditional.Write, keys [][]string) ([]conditional.Result, error) {
	tickets, err := s.lines.joinForwarded(tenant, forwardingsOf(writes, keys))
	if err != nil {
		return nil, err
	}
	sess := s.sessionOf(ctx)
	if err = s.awaitTurns(ctx, tenant, tickets); err == nil {
		err = s.noteKeys(ctx, tenant, slices.Concat(keys...), &sess.position)
	}
	if err != nil {
		for i := range tickets {
			s.lines.leave(&tickets[i])
		}
		return nil, err
	}
	after := sess.Position()
	results := make([]conditional.Result, len(writes))
	decide := func(i int) {
		w := &writes[i]
		w.Tenant, w.After = tenant, after
		results[i] = s.decideWrite(ctx, w)
		s.leaveAfter(tenant, &results[i], &tickets[i])
	}
	var others sync.WaitGroup
	for i := 1; i < len(writes); i++ {
		others.Go(func() { decide(i) })
	}
	decide(0)
	others.Wait()
	s.confirmLate(ctx, writes, results)
	for i := range results {
		sess.noteResult(&results[i])
	}
	return results, nil
}

// confirmLate waits until most voters have the writes for which their deciding nodes have stopped
// waiting. A write that does not reach them gets an unknown outcome. A write that asks for a
// majority, or for all nodes, waits in AwaitReplicas instead.
func (s *Store) confirmLate(ctx context.Context, writes []conditional.Write, results []conditional.Result) {
	var late []*conditional.Result
	for i := range results {
		w, r := &writes[i], &results[i]
		waitsLater := w.Replicas == api.ReplicasMajority || w.Replicas == api.ReplicasAll
		if w.NeedsVoters() && !waitsLater && r.Failure == nil && !r.Replicated {
			late = append(late, r)
		}
	}
	if len(late) == 0 {
		return
	}
	sess := &session{Context: ctx, store: s.replica.KV}
	for _, r := range late {
		sess.noteResult(r)
	}
	_, err := s.awaitCopies(sess, sess, quorate, 0)
	for _, r := range late {
		if err != nil || r.Stands != nil && !r.Stands(ctx) {
			r.Failure = conditional.FailureOf(errPassedOver)
		}
	}
}

func forwardingsOf(writes []conditional.Write, keys [][]string) []forwarding {
	list := make([]forwarding, len(writes))
	for i := range writes {
		w := &writes[i]
		list[i] = forwarding{decidingKey: w.Key, keys: keys[i], kind: forwardedWrite}
		if w.Op == conditional.OpSetNew || slices.Contains(w.NoneMatch, "*") {
			list[i].kind = forwardedCreation
		}
	}
	return list
}

// awaitTurns returns when all earlier writes to the keys of the tickets have ended.
func (s *Store) awaitTurns(ctx context.Context, tenant string, tickets []ticket) error {
	for i := range tickets {
		if err := tickets[i].wait(ctx); err != nil {
			return err
		}
	}
	s.awaitTransaction(tenant) // it may have been admitted before the lines began
	return nil
}

// awaitTransaction returns when the running transaction of a tenant, if there is one, has ended.
func (s *Store) awaitTransaction(tenant string) { s.replica.KV.Begin(tenant, s.node.Now).End() }

// noteKeys adds to a position what this node knows of some keys.
func (s *Store) noteKeys(ctx context.Context, tenant string, keys []string, p *keyvalue.Position) error {
	for _, key := range keys {
		if _, _, err := s.replica.KV.ReadHead(s.node.Now(), tenant, key, p); err != nil {
			return translate.Error(err)
		}
	}
	// A read gives up on a slow flush after a second. A forwarded write would then erase the
	// changes in that flush.
	if s.replica.KV.Unsaved(p) && !s.node.FlushFails() {
		if err := s.node.Wait(ctx, s.replica.Node.RequestFlush()); err != nil {
			return fmt.Errorf("%w, because earlier writes to the key have not reached the disk: %w", errNoTurn, err)
		}
		s.replica.KV.Saved(p)
	}
	return s.coverReads(ctx, p)
}

// leaveAfter ends the turn of a forwarded write. A write whose client has gone may still be on its
// way, and then keeps its turn until it has ended.
func (s *Store) leaveAfter(tenant string, r *conditional.Result, t *ticket) {
	leave := func() {
		// A running transaction may have read the key before the result arrived. It must still
		// find the line, or it would commit what it has made of the old value.
		s.awaitTransaction(tenant)
		s.lines.leave(t)
	}
	awaitEnd := r.AwaitEnd
	if awaitEnd == nil {
		leave()
		return
	}
	s.node.Go("abandoned conditional write", func(ctx context.Context) error {
		awaitEnd(ctx)
		leave()
		return nil
	})
}

// decideWrite executes a write on its deciding node. Without one, it executes the write on this node
// if the write needs no other voter.
func (s *Store) decideWrite(ctx context.Context, w *conditional.Write) conditional.Result {
	if err := s.checkMembers(w); err != nil {
		return conditional.Result{Verdict: conditional.Decided, Failure: conditional.FailureOf(errkind.New(errkind.Unavailable, err.Error()))}
	}
	r := s.Conditions.Write(ctx, w)
	switch {
	case r.Verdict == conditional.Decided:
	case ctx.Err() != nil:
		r.Failure = conditional.FailureOf(errors.Join(api.ErrUnavailable, ctx.Err()))
	case !decidedStore{s}.Suffice(nil, w):
		r = conditional.Result{Verdict: conditional.Decided, Failure: conditional.FailureOf(conditional.ErrNoDecider)}
	default:
		batch := decidedStore{s}.Begin(ctx)
		batch.Apply(w, &r, func() bool { return true })
		r.Position = batch.Finish()
	}
	return r
}

// WantReplicas implements api.Session.
func (s *session) WantReplicas(want api.Replicas) { s.replicas = want }

// Decided implements api.Session.
func (s *session) Decided() string { return s.decided }

func (s *session) noteResult(r *conditional.Result) {
	_ = s.position.Parse(r.Position) // a node has written the text
	if !r.Replicated && r.Failure == nil && r.Stands != nil {
		s.provisional = append(s.provisional, r.Stands)
	}
	s.unreplicated = s.unreplicated || !r.Replicated
	if r.Verdict != conditional.Decided {
		s.decided = wire.DecidedLocally
	}
	s.decided = cmp.Or(s.decided, wire.DecidedByCluster)
}

// Decide executes the writes of a Redis client on their deciding nodes. Their keys differ.
func (s *Store) Decide(ctx context.Context, tenant string, list []api.DecidedWrite) []api.DecidedOutcome {
	sess := s.sessionOf(ctx)
	writes := make([]conditional.Write, len(list))
	keys := make([][]string, len(list))
	for i := range list {
		if w := &list[i]; w.Program == nil {
			writes[i] = writeOf(conditional.OpSetNew, &w.Put)
			keys[i] = []string{w.Put.Key}
		} else {
			writes[i] = conditional.Write{Op: conditional.OpProgram, Key: w.Put.Key, Value: w.Program, ReplyBytes: w.ReplyBytes}
			keys[i] = w.Keys
		}
		writes[i].Replicas = list[i].Replicas
	}
	if slices.ContainsFunc(list, func(w api.DecidedWrite) bool { return w.Program != nil }) {
		// A script may read keys that it does not name, and must find what its client has written.
		s.replica.KV.NoteOwn(&sess.position)
		s.sessionless.addReached(s.replica.KV, &sess.position)
	}
	results, err := s.decideWrites(sess, tenant, writes, keys)
	s.sessionless.add(s.replica.KV, sess.Position())
	out := make([]api.DecidedOutcome, len(list))
	for i := range out {
		out[i].Err = err
		if err == nil {
			out[i] = api.DecidedOutcome{Reply: results[i].Reply, Err: results[i].Failure.Err()}
		}
	}
	return out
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

// addReached is addTo, unless this node lacks some of those writes. Their deciding node may have
// failed before it sent them, and then no other node could reach the position either.
func (p *sharedPosition) addReached(store *keyvalue.Store, position *keyvalue.Position) {
	var decided keyvalue.Position
	if !p.addTo(&decided) {
		return
	}
	if _, arrival := store.Missing(&decided); arrival == nil {
		_ = position.Parse(store.Text(&decided)) // this node has written the text
	}
}
