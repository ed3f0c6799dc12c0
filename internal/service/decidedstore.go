package service

import (
	"context"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/deciding"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/decider"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
)

// decidedStore is the store as a deciding node uses it.
type decidedStore struct{ s *Service }

var _ deciding.Store = decidedStore{}

const (
	// pushPatience is how long a node expects a push that is on its way, before it pulls.
	pushPatience = 20 * time.Millisecond
	// relayPatience is longer than the silence after which the rows of a failed node are relayed.
	relayPatience = 4 * time.Second
)

// Reach implements deciding.Store.
func (d decidedStore) Reach(ctx context.Context, position string) bool {
	return d.reach(ctx, position, positionPatience)
}

func (d decidedStore) reach(ctx context.Context, position string, patience time.Duration) bool {
	var p keyvalue.Position
	if p.Parse(position) != nil {
		return false
	}
	_, arrival := d.s.replica.KV.Missing(&p)
	if arrival == nil {
		return true
	}
	late := time.NewTimer(pushPatience)
	defer late.Stop()
	for ; arrival != nil; _, arrival = d.s.replica.KV.Missing(&p) {
		select {
		case <-arrival:
		case <-late.C:
			return d.s.pullPosition(ctx, patience, &p)
		}
	}
	return true
}

// CatchUp implements deciding.Store. The pull is needed because the text of a position leaves out
// what all members had before this node joined.
func (d decidedStore) CatchUp(ctx context.Context, from decider.Member, position string) error {
	if err := d.s.Pull(ctx, crdt.NodeID(from.Node)); err != nil {
		return err
	}
	d.reach(ctx, position, relayPatience) // what stays out of reach is an unfinished push of a failed node
	return nil
}

// Everything implements deciding.Store.
func (d decidedStore) Everything(ctx context.Context) (string, error) {
	var p keyvalue.Position
	kv := d.s.replica.KV
	kv.NoteAll(&p)
	if flush := d.s.decidedFlush.Load(); flush > d.s.replica.Node.Durable() {
		if err := d.s.Wait(ctx, commit.Wait{Flush: flush}); err != nil {
			return "", err
		}
	}
	kv.Saved(&p)
	return kv.Text(&p), nil
}

// Begin implements deciding.Store.
func (d decidedStore) Begin(ctx context.Context) deciding.Batch {
	return &decidedBatch{s: d.s, session: session{Context: ctx, store: d.s.replica.KV}}
}

// decidedBatch implements deciding.Batch.
type decidedBatch struct {
	s       *Service
	session session
	wait    commit.Wait
	results []*deciding.Result
	wanted  []api.Replicas // by result
}

// Apply implements deciding.Batch.
func (b *decidedBatch) Apply(w *deciding.Write, r *deciding.Result) {
	var out api.Outcome
	_ = b.session.position.Parse(w.After) // the replicas must have what the client has seen, too
	wait, err := b.s.transact(w.Tenant, &b.session.position, func(t *keyvalue.Txn) error {
		if w.Op == deciding.OpSetNew {
			return setNew(transaction{t}, w)
		}
		put := api.Put{Key: w.Key, Value: w.Value, ContentType: w.ContentType, TTL: w.TTL}
		put.Cond = api.Condition{Match: w.Match, NoneMatch: w.NoneMatch}
		applyWrite(t, &api.Operation{Op: w.Op, Put: put}, &out)
		return nil
	})
	if err == nil {
		err = out.Err
	}
	r.Version = out.Written.Version
	r.Created = out.Written.Created
	r.Failure = deciding.FailureOf(err)
	b.s.noteDecidedFlush(wait.Flush)
	b.wait = b.wait.Join(wait)
	b.results = append(b.results, r)
	b.wanted = append(b.wanted, w.Replicas)
}

func (s *Service) noteDecidedFlush(flush uint64) {
	for last := s.decidedFlush.Load(); last < flush; last = s.decidedFlush.Load() {
		s.decidedFlush.CompareAndSwap(last, flush)
	}
}

func setNew(t transaction, w *deciding.Write) error {
	_, found, err := t.Get(w.Key)
	if err != nil {
		return err
	}
	if found {
		return api.ErrPrecondition
	}
	var expiresAt int64
	if w.TTL > 0 {
		expiresAt = t.Now().Add(w.TTL).UnixMilli()
	}
	return t.Set(w.Key, w.Value, expiresAt)
}

// Finish implements deciding.Batch. A write whose replicas take longer waits for them on the node
// that has its client, so that it does not delay the others.
func (b *decidedBatch) Finish() string {
	failed := b.s.finish(&b.session, &b.session.position, b.wait)
	replicated := make(map[api.Replicas]bool)
	for i, r := range b.results {
		if failed != nil {
			r.Failure = deciding.FailureOf(failed)
		}
		want := b.wanted[i]
		if want == 0 || r.Failure != nil {
			continue
		}
		if _, known := replicated[want]; !known {
			_, err := b.s.AwaitReplicas(&b.session, want, confirmationPatience)
			replicated[want] = err == nil
		}
		r.Replicated = replicated[want]
	}
	return b.session.Position()
}
