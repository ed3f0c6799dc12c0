package kvstore

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/service/translate"
)

// watchTimeout is the longest time for which a change waits for a reader. The stream then ends, and the client resumes with
// its last token.
const watchTimeout = 30 * time.Second

// peerSilence is the time after which a watch no longer counts on a peer. Even an idle peer sends a
// page every second. Gossip would take much longer to declare the peer failed.
const peerSilence = 3 * time.Second

// members is the census with the present time, without which no member has a staleness.
func (s *Store) members() replication.Census { return s.replica.Peers.Members(s.node.Now()) }

func isSilent(m replication.MemberInfo) bool {
	return !m.Self && m.Serves() && m.Staleness > peerSilence
}

// IsStale reports whether change streams may lack changes that a majority has confirmed. A stream
// delivers only what is on disk, so a bad disk has the same effect as a partition.
func (s *Store) IsStale() bool {
	census := s.members()
	isHeard := func(node crdt.NodeID) bool {
		return slices.ContainsFunc(census, func(m replication.MemberInfo) bool {
			return m.Node == node && !isSilent(m)
		})
	}
	hasSlowDisk := s.node.WritesAreSlow != nil && s.node.WritesAreSlow()
	return census.MissingVotes(isHeard) > 0 || s.node.FlushFails() || hasSlowDisk
}

// WatchKeys implements api.Store.
func (s *Store) WatchKeys(ctx context.Context, tenant, prefix, token string) (api.Subscription, error) {
	return s.watch(ctx, tenant, prefix, token, false)
}

// WatchContent implements api.Keyspace.
func (s *Store) WatchContent(ctx context.Context, tenant, prefix string) (api.Subscription, error) {
	return s.watch(ctx, tenant, prefix, "", true)
}

func (s *Store) watch(ctx context.Context, tenant, prefix, token string, content bool) (api.Subscription, error) {
	w, err := s.replica.KV.Watch(s.node.Now(), tenant, prefix, token)
	if errors.Is(err, keyvalue.ErrToken) {
		return api.Subscription{}, api.Invalid("Last-Event-ID", "is not one this cluster gave out")
	}
	if err != nil {
		return api.Subscription{}, translate.Error(err)
	}
	if content {
		// The listing reads the disk, which must have what the client has seen on other nodes.
		s.replica.Node.RequestFull()
		if err := s.tryToFlush(ctx); err != nil {
			return api.Subscription{}, err
		}
		w.Reset()
	}
	begin := w.Token(s.node.Now())   // before its goroutine uses the watch
	changes := make(chan api.Change) // unbuffered, because watchMemory counts whole batches
	memory := &streamMemory{of: s.watchMemory}
	s.node.Go("watcher", func(stopping context.Context) error {
		defer memory.close()
		defer close(changes)
		s.follow(ctx, stopping, w, changes, memory)
		return nil
	})
	return api.Subscription{Token: begin, Changes: changes, Sent: memory.sent}, nil
}

// follow sends changes until the reader disconnects or is too slow, or the node stops.
func (s *Store) follow(ctx, stopping context.Context, w *keyvalue.Watch, changes chan<- api.Change, memory *streamMemory) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(stopping, cancel)()
	if !s.catchesUp(ctx, w) {
		w.Reset()
	}
	for {
		if w.Behind() && memory.reading(ctx) != nil {
			return
		}
		b, err := w.Next(s.node.Now())
		if err != nil {
			s.node.Logger.Warn("a change stream ended", "error", err)
			return
		}
		if memory.read(ctx, b.Bytes) != nil || !deliver(ctx, changes, changesOf(&b, w.Token(s.node.Now()))) {
			return
		}
		memory.passed()
		if b.Ready == nil {
			continue
		}
		select {
		case <-b.Ready:
		case <-ctx.Done():
			return
		}
	}
}

// catchUpTimeout is the longest time for which a client of another node waits until this node has received the changes that
// the client knows.
const catchUpTimeout = 10 * time.Second

// catchUpBesideSilence replaces catchUpTimeout while a member is silent. A client that has left a
// failed node often knows that node's last changes, which cannot arrive. Meanwhile, its stream
// would withhold the changes of the healthy nodes.
const catchUpBesideSilence = 2 * time.Second

// catchesUp waits until this node has all changes that the client knows. It returns false if they do not arrive, for example
// because a backup was restored: the client must then discard them.
func (s *Store) catchesUp(ctx context.Context, w *keyvalue.Watch) bool {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	ticker := time.NewTicker(catchUpTimeout / 100)
	defer ticker.Stop()
	began := time.Now()
	for w.Ahead() {
		if !s.node.HasPeers() {
			return false
		}
		if time.Since(began) >= catchUpBesideSilence && slices.ContainsFunc(s.members(), isSilent) {
			return false
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// changesOf converts a batch. Only its last change has a token. A client that is disconnected before it receives the whole
// batch again.
func changesOf(b *keyvalue.Batch, token string) []api.Change {
	list := make([]api.Change, 0, len(b.Changes)+1)
	if b.Reset {
		list = append(list, api.Change{Reset: true})
	}
	for i := range b.Changes {
		c := &b.Changes[i]
		list = append(list, api.Change{Deleted: c.Deleted, Record: recordOf(&c.Entry)})
	}
	if len(list) > 0 {
		list[len(list)-1].Token = token
	}
	if b.Synced {
		list = append(list, api.Change{Synced: true, Token: token})
	}
	return list
}

// deliver sends changes to the reader. It returns false if the reader has disconnected or is too slow.
func deliver(ctx context.Context, to chan<- api.Change, list []api.Change) bool {
	if len(list) == 0 {
		return ctx.Err() == nil
	}
	patience := time.NewTimer(watchTimeout)
	defer patience.Stop()
	for i := range list {
		select {
		case to <- list[i]:
			patience.Reset(watchTimeout)
		case <-patience.C:
			return false
		case <-ctx.Done():
			return false
		}
	}
	return true
}
