package kvstore

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/conditional"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/rendezvous"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/platform/errkind"
)

// decidedStore is the store as a deciding node uses it.
type decidedStore struct{ s *Store }

var _ conditional.Store = decidedStore{}

const (
	// pushTimeout is how long a node expects a push that is on its way, before it pulls.
	pushTimeout = 20 * time.Millisecond
	// writerTimeout is how long a node pulls only from the writers of what it lacks.
	writerTimeout = 250 * time.Millisecond
	// relayTimeout is longer than the silence after which the rows of a failed node are relayed.
	relayTimeout = 4 * time.Second
)

// Reach implements conditional.Store.
func (d decidedStore) Reach(ctx context.Context, from rendezvous.Member, position string) bool {
	return d.reach(ctx, from, position, d.s.FarTimeout(positionTimeout))
}

func (d decidedStore) reach(ctx context.Context, from rendezvous.Member, position string, patience time.Duration) bool {
	var p keyvalue.Position
	if p.Parse(position) != nil {
		return false
	}
	_, arrival := d.s.replica.KV.Missing(&p)
	if arrival == nil {
		return true
	}
	late := time.NewTimer(pushTimeout)
	defer late.Stop()
	for ; arrival != nil; _, arrival = d.s.replica.KV.Missing(&p) {
		select {
		case <-arrival:
		case <-late.C:
			return d.s.pullPosition(ctx, writerTimeout, &p) || d.s.pullUntil(ctx, patience-writerTimeout, func() ([]crdt.NodeID, <-chan struct{}, bool) {
				writers, arrival := d.s.replica.KV.Missing(&p)
				return append(writers, crdt.NodeID(from.Node)), arrival, arrival == nil // a writer may be silent
			})
		}
	}
	return true
}

// CatchUp implements conditional.Store. The pull is needed because the text of a position leaves out
// what all members had before this node joined.
func (d decidedStore) CatchUp(ctx context.Context, from rendezvous.Member, position string) error {
	pulling, cancel := context.WithTimeout(ctx, relayTimeout)
	defer cancel()
	if err := d.s.node.Pull(pulling, crdt.NodeID(from.Node)); err != nil {
		return err
	}
	// The pull has brought all that the member has decided, even if the position stays out of reach.
	d.reach(ctx, from, position, relayTimeout)
	return nil
}

// Save implements conditional.Store.
func (d decidedStore) Save(ctx context.Context) error {
	if flush := d.s.decidedFlush.Load(); flush > d.s.replica.Node.Durable() {
		return d.s.node.Wait(ctx, commit.Wait{Flush: flush})
	}
	return nil
}

// Position implements conditional.Store.
func (d decidedStore) Position() string {
	var p keyvalue.Position
	d.s.replica.KV.NoteComplete(&p)
	return d.s.replica.KV.Text(&p)
}

// Disk implements conditional.Store.
func (d decidedStore) Disk() (slow, fails bool) {
	return d.s.node.WritesAreSlow(), d.s.node.FlushFails()
}

// Suffice implements conditional.Store. A lease needs only most of the live members, which a minority
// has while gossip drops the others one by one. A write that the minority executed would not be
// confirmed, but its later version would undo a write that the majority has confirmed.
func (d decidedStore) Suffice(grantors []rendezvous.Member, w *conditional.Write) bool {
	if !w.NeedsVoters() {
		return true
	}
	hasGranted := func(n crdt.NodeID) bool {
		return slices.ContainsFunc(grantors, func(m rendezvous.Member) bool { return crdt.NodeID(m.Node) == n })
	}
	return d.s.census().MissingVotes(hasGranted) <= 0
}

// Begin implements conditional.Store.
func (d decidedStore) Begin(ctx context.Context) conditional.Batch {
	return &decidedBatch{s: d.s, session: session{Context: ctx, store: d.s.replica.KV}}
}

// decidedBatch implements conditional.Batch.
type decidedBatch struct {
	s       *Store
	session session
	wait    commit.Wait
	results []*conditional.Result
	wanted  []api.Replicas // by result
}

// The errors that discard the transaction of a write.
var (
	errLeaseEnded = errors.New("the lease has ended")
	errUndone     = errors.New("the program has failed, and its reply has the cause")
)

// Apply implements conditional.Batch.
func (b *decidedBatch) Apply(w *conditional.Write, r *conditional.Result, inTime func() bool) bool {
	err := b.s.checkDisk()
	if err == nil {
		err = b.s.checkMembers(w) // members may have failed while the write waited
	}
	if err != nil {
		r.Failure = conditional.FailureOf(errkind.New(errkind.Unavailable, err.Error()))
		return true
	}
	var out api.Outcome
	var reply []byte
	_ = b.session.position.Parse(w.After) // the replicas must have what the client has seen, too
	wait, err := b.s.transactOnce(w.Tenant, &b.session.position, func(t *keyvalue.Txn) error {
		put := api.Put{Key: w.Key, Value: w.Value, ContentType: w.ContentType, TTL: w.TTL}
		put.Cond = api.Condition{Match: w.Match, NoneMatch: w.NoneMatch}
		commits := true
		switch w.Op {
		case conditional.OpSetNew:
			out.Err = setNew(transaction{t}, w)
		case conditional.OpProgram:
			t.Decided = true
			reply, commits, out.Err = b.s.RunProgram(w.Tenant, w.Value, transaction{t})
		default:
			b.s.applyWrite(t, &api.Operation{Op: w.Op, Put: put}, &out)
		}
		if !inTime() {
			return errLeaseEnded
		}
		if !commits {
			return errUndone
		}
		return nil
	}, (*keyvalue.Txn).Commit)
	if errors.Is(err, errLeaseEnded) {
		return false
	}
	if err == nil || errors.Is(err, errUndone) {
		err = out.Err
	}
	r.Reply = reply
	r.Version = out.Written.Version
	r.Created = out.Written.Created
	r.Failure = conditional.FailureOf(err)
	b.s.noteDecidedFlush(wait.Flush)
	b.wait = b.wait.Join(wait)
	b.results = append(b.results, r)
	b.wanted = append(b.wanted, w.Replicas)
	return true
}

func (s *Store) noteDecidedFlush(flush uint64) {
	for last := s.decidedFlush.Load(); last < flush; last = s.decidedFlush.Load() {
		s.decidedFlush.CompareAndSwap(last, flush)
	}
}

func setNew(t transaction, w *conditional.Write) error {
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

// Finish implements conditional.Batch. A write whose replicas take longer waits for them on the node
// that has its client, so that it does not delay the others.
func (b *decidedBatch) Finish() string {
	if len(b.results) == 0 {
		return ""
	}
	failed := b.s.finish(&b.session, &b.session.position, b.wait)
	replicated := make(map[api.Replicas]bool)
	reaches := func(want api.Replicas) bool {
		if _, known := replicated[want]; !known {
			_, err := b.s.AwaitReplicas(&b.session, want, confirmationTimeout)
			replicated[want] = err == nil
		}
		return replicated[want]
	}
	for i, r := range b.results {
		if failed != nil && r.Failure == nil {
			r.Failure = conditional.FailureOf(errkind.New(errkind.Unknown, failed.Error()))
		}
		switch want := b.wanted[i]; {
		case r.Failure != nil:
		case want == 1:
			r.Replicated = true
		default:
			r.Replicated = reaches(quorate) && (want == 0 || reaches(want))
		}
	}
	return b.session.Position()
}
