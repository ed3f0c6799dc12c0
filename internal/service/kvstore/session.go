package kvstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/platform/task"
)

var _ api.Sessions = (*Store)(nil)

// The bounds of waits for other nodes.
const (
	positionTimeout = time.Second
	replicaTimeout  = 5 * time.Second
	// A call that waits repeats its pulls. The pause doubles from the first to the second value.
	firstPullPause, longestPullPause = time.Millisecond, 50 * time.Millisecond
)

// session implements api.Session.
type session struct {
	context.Context //nolint:containedctx // a session is the context of one request
	store           *keyvalue.Store
	position        keyvalue.Position

	// Of conditional writes.
	replicas     api.Replicas
	decided      string
	unreplicated bool                         // the session has a write whose replicas no deciding node has confirmed
	provisional  []func(context.Context) bool // conditional.Result.Stands of those writes
}

type sessionKey struct{}

func (s *session) Value(key any) any {
	if key == (sessionKey{}) {
		return s
	}
	return s.Context.Value(key)
}

func (s *session) Position() string { return s.store.Text(&s.position) }

// sessionOf returns the session of a call, or a new one.
func (s *Store) sessionOf(ctx context.Context) *session {
	if sess, ok := ctx.Value(sessionKey{}).(*session); ok {
		return sess
	}
	return &session{Context: ctx, store: s.replica.KV}
}

// positionOf returns the position that a call has to move, or nil. A node without peers has no other node to tell apart from.
func (s *Store) positionOf(ctx context.Context) *keyvalue.Position {
	if !s.replica.KV.Clustered() {
		return nil
	}
	if sess, ok := ctx.Value(sessionKey{}).(*session); ok {
		return &sess.position
	}
	return nil
}

var (
	errNoPosition = api.Invalid("Clawd-After", "must be values of Clawd-Position, with at most %d items", keyvalue.MaxPositionRuns)
	// The status is 400, on which released clients already begin a new session.
	errLostPosition = api.Invalid("Clawd-After", "names writes that were lost with a forgotten node: begin a new session without this header")
	errBehind       = fmt.Errorf("%w: this node has not received the changes that Clawd-After names within %v: try another node, or "+
		"repeat the request without that header", api.ErrUnavailable, positionTimeout)
)

// BeginSession implements api.Sessions.
func (s *Store) BeginSession(ctx context.Context, after string) (api.Session, error) {
	kv := s.replica.KV
	sess := &session{Context: ctx, store: kv}
	if after == "" {
		return sess, nil
	}
	if sess.position.Parse(after) != nil {
		return nil, errNoPosition
	}
	began := s.node.Now().Mono
	reached := s.pullPosition(ctx, s.FarTimeout(positionTimeout), &sess.position)
	if !reached && kv.Lost(&sess.position, began) {
		return nil, errLostPosition
	}
	if !reached {
		return nil, errBehind
	}
	return sess, nil
}

// pullPosition pulls until this node has reached a position, and returns false if that takes too long.
func (s *Store) pullPosition(ctx context.Context, patience time.Duration, p *keyvalue.Position) bool {
	return s.pullUntil(ctx, patience, func() ([]crdt.NodeID, <-chan struct{}, bool) {
		from, arrival := s.replica.KV.Missing(p)
		return from, arrival, arrival == nil
	})
}

// coverReads completes the position of a call that has read what is not on disk yet. While the disk does not work, the call is answered
// nevertheless, and what it has read was not acknowledged to anyone.
func (s *Store) coverReads(ctx context.Context, p *keyvalue.Position) error {
	if p == nil || !s.replica.KV.Unsaved(p) {
		return nil
	}
	if err := s.tryToFlush(ctx); err != nil {
		return err
	}
	s.replica.KV.Saved(p)
	return nil
}

// tryToFlush waits a short time for a flush. It fails only if ctx ends.
func (s *Store) tryToFlush(ctx context.Context) error {
	if s.node.FlushFails() {
		return nil
	}
	bounded, cancel := context.WithTimeout(ctx, positionTimeout)
	defer cancel()
	if s.node.Wait(bounded, s.replica.Node.RequestFlush()) != nil {
		return ctx.Err()
	}
	return nil
}

// CoverReplay moves the position of a call that receives the stored response of an earlier one, which any node may have executed.
func (s *Store) CoverReplay(ctx context.Context) {
	if p := s.positionOf(ctx); p != nil {
		s.replica.KV.NoteAll(p)
	}
}

// AwaitReplicas implements api.Sessions.
func (s *Store) AwaitReplicas(ctx context.Context, want api.Replicas, patience time.Duration) (have int, err error) {
	sess := s.sessionOf(ctx)
	if sess.decided != "" && !sess.unreplicated && want == sess.replicas {
		return neededReplicas(want, s.census()), nil
	}
	have, err = s.awaitCopies(ctx, sess, want, patience)
	for _, stands := range sess.provisional {
		if err != nil || !stands(ctx) {
			return have, errPassedOver
		}
	}
	return have, err
}

var errPassedOver = fmt.Errorf("%w: the conditional write has not reached its replicas in time, so its outcome is unknown: "+
	"read the key from a majority", api.ErrOutcomeUnknown)

func (s *Store) awaitCopies(ctx context.Context, sess *session, want api.Replicas, patience time.Duration) (have int, err error) {
	p := &sess.position
	if sess.decided != "" || s.positionOf(ctx) == nil && s.sessionless.addTo(p) {
		// This node counts as a replica of what other nodes have written for it.
		if !s.pullPosition(ctx, s.FarTimeout(positionTimeout), p) {
			return 1, errBehind
		}
		if err := s.node.Wait(ctx, s.replica.Node.RequestFlush()); err != nil {
			return 1, err
		}
	}
	s.replica.KV.Saved(p)
	need := 0
	reached := s.awaitAcks(ctx, cmp.Or(patience, replicaTimeout), func() ([]crdt.NodeID, int) {
		members, lacking := s.replica.KV.Lacking(p)
		have, need = members-len(lacking), neededReplicas(want, s.census())
		if want == api.ReplicasMajority || want == quorate {
			have = min(have, need-s.census().MissingVotes(func(n crdt.NodeID) bool { return !slices.Contains(lacking, n) }))
		}
		return lacking, need - have
	})
	if !reached {
		return have, fmt.Errorf("%w: the write is on %d of the %d nodes that were asked for; it stays, and reaches the others when they "+
			"answer again", api.ErrUnavailable, have, need)
	}
	return have, nil
}

// pullUntil pulls from the members that check names until it reports done, and returns false if that takes too long. check runs after
// each pull, and when its channel is closed.
func (s *Store) pullUntil(
	ctx context.Context, patience time.Duration, check func() (from []crdt.NodeID, changed <-chan struct{}, done bool),
) bool {
	from, changed, done := check()
	if done || ctx.Err() != nil {
		return done
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	pulled, again := s.pulls.ended(), time.NewTimer(0)
	defer again.Stop()
	for pause := firstPullPause; !done; from, changed, done = check() {
		select {
		case <-again.C:
			for _, member := range from {
				s.pull(member)
			}
			again.Reset(pause)
			pause = min(longestPullPause, pause+pause/2)
		case <-pulled:
			pulled = s.pulls.ended()
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// FetchFromPeers fetches what the other members have now, as far as they answer in time.
func (s *Store) FetchFromPeers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, s.FarTimeout(positionTimeout))
	defer cancel()
	tx := s.replica.Node.Read()
	others := s.replica.Peers.Serving(tx)
	tx.End()
	for range 2 { // the first pull may have begun before this call
		running := make([]<-chan struct{}, len(others))
		for i, member := range others {
			running[i] = s.pull(member)
		}
		for _, ended := range running {
			select {
			case <-ended:
			case <-ctx.Done():
			}
		}
	}
}

// pulls has the pulls on behalf of waiting calls. However many calls wait, there is one pull from a member at a time.
type pulls struct {
	mu      sync.Mutex
	running map[crdt.NodeID]chan struct{}
	next    chan struct{} // is closed when a pull ends; nil if no call waits for that
}

// ended returns a channel that is closed when the next pull ends.
func (p *pulls) ended() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next == nil {
		p.next = make(chan struct{})
	}
	return p.next
}

// pull starts a pull unless one is running, and returns a channel that is closed when another one can start.
func (s *Store) pull(member crdt.NodeID) <-chan struct{} {
	p := &s.pulls
	p.mu.Lock()
	defer p.mu.Unlock()
	if ended := p.running[member]; ended != nil {
		return ended
	}
	if p.running == nil {
		p.running = make(map[crdt.NodeID]chan struct{})
	}
	ended := make(chan struct{})
	p.running[member] = ended
	s.node.Go("pull for a session", func(ctx context.Context) error {
		rest := time.Now().Add(firstPullPause)
		_ = s.node.Pull(ctx, member) // the calls that wait try again, and report if they give up
		p.wake()
		task.Sleep(ctx, time.Until(rest))
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.running, member)
		close(ended)
		return nil
	})
	return ended
}

func (p *pulls) wake() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next != nil {
		close(p.next)
		p.next = nil
	}
}
