package keyvalue

import (
	"maps"
	"slices"
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/storage"
)

// Watch follows the keys of a tenant with a prefix.
type Watch struct {
	feed           *Feed
	tenant, prefix string
	version        crdt.VersionVector // everything up to it was delivered
	next           uint64             // flush to read next from the feed
	live           bool               // reads the feed; else the index
	delivered      uint64             // generation up to which the index has delivered everything
	reset          bool               // begins with a full listing
}

// Watch begins a change stream: with an empty token from now on, else from the state at which a
// node issued the token.
func (s *Store) Watch(now crdt.Instant, tenant, prefix, token string) (*Watch, error) {
	f := s.feed
	w := &Watch{feed: f, tenant: tenant, prefix: prefix}
	if token == "" {
		f.mu.Lock()
		w.next, w.live = f.first+uint64(len(f.kept)), true
		f.mu.Unlock()
		w.version = f.source.Stored()
		return w, nil
	}
	version, at, err := decodeToken(token)
	if err != nil {
		return nil, err
	}
	w.version = version
	// Older tombstones may have been deleted, so that deletions would be missing.
	w.reset = now.Wall-at > f.tombstones.Milliseconds()
	return w, nil
}

// Ahead reports whether the token covers changes that this node lacks: it will receive them from
// a peer, or a restored backup has undone them.
func (w *Watch) Ahead() bool { return w.feed.source.Lacks(w.version) }

// Reset makes the watch begin again with all entries.
func (w *Watch) Reset() { w.reset, w.live = true, false }

// Token resumes after everything delivered so far.
func (w *Watch) Token(now crdt.Instant) string { return encodeToken(w.version, now.Wall) }

// Batch is what Next delivers.
type Batch struct {
	Reset   bool // the receiver must discard its state: all present entries follow
	Changes []Change
	// Ready is closed when there may be more changes; nil if there are more already.
	Ready <-chan struct{}
	Bytes int // about what Changes take in memory
}

// maxBatchBytes is the approximate size of a Batch, which stays in memory until a possibly slow
// client has read it.
const maxBatchBytes = 256 << 10

// Next returns the changes since the last call; it never blocks.
func (w *Watch) Next(now crdt.Instant) (Batch, error) {
	if w.live {
		if b, kept := w.fromFeed(); kept {
			return b, nil
		}
		w.live = false // fell behind
	}
	return w.fromIndex(now)
}

func (w *Watch) fromFeed() (Batch, bool) {
	f := w.feed
	f.mu.Lock()
	defer f.mu.Unlock()
	if w.next < f.first {
		return Batch{}, false
	}
	var b Batch
	for ; w.next < f.first+uint64(len(f.kept)); w.next++ {
		if b.Bytes >= maxBatchBytes {
			return b, true // the next batch has the others
		}
		flush := f.kept[w.next-f.first]
		// The version would not do: it stands still while only the first pages of a session are here, but their changes
		// are delivered nevertheless.
		if flush.gen <= w.delivered {
			continue
		}
		for _, c := range flush.changes {
			if w.wants(c) {
				b.Changes = append(b.Changes, c)
				b.Bytes += c.bytes()
			}
		}
		w.version = flush.version
	}
	b.Ready = f.signal
	return b, true
}

// Behind reports whether the next batch is read from the store, into memory of its own.
func (w *Watch) Behind() bool {
	f := w.feed
	f.mu.Lock()
	defer f.mu.Unlock()
	return !w.live || w.next < f.first
}

func (w *Watch) wants(c Change) bool {
	return c.Tenant == w.tenant && strings.HasPrefix(c.Entry.Key, w.prefix)
}

// fromIndex reads the changes since the watch's version from the store, each key once, up to the
// size of a batch. At the end of the store, the watch continues with the feed.
func (w *Watch) fromIndex(now crdt.Instant) (Batch, error) {
	f := w.feed
	f.mu.Lock()
	w.next, w.live = f.first, true
	f.mu.Unlock()
	view, err := f.source.View()
	if err != nil {
		return Batch{}, err
	}
	defer view.Release()
	vectors, err := view.Vectors()
	if err != nil {
		return Batch{}, err
	}
	since := w.version
	if w.reset {
		since = nil
	}
	b := Batch{Reset: w.reset}
	version := make(crdt.VersionVector, len(vectors))
	for _, o := range slices.Sorted(maps.Keys(vectors)) {
		if !w.live {
			version[o] = since[o] // the next batch has it
		} else if version[o], err = w.scan(now, view, o, since[o], vectors[o].Seq, &b); err != nil {
			return Batch{}, err
		}
	}
	w.version, w.delivered, w.reset = version, view.Flush, false
	return b, nil
}

// scan adds the changes of one run, and returns the seq up to which they are complete. If that is
// not the end, the watch does not continue with the feed yet.
func (w *Watch) scan(now crdt.Instant, view *storage.SyncedView, o crdt.Origin, after, end uint64, b *Batch) (upto uint64, err error) {
	var failed error
	upto = end
	err = view.Index(o, after, func(seq uint64, kind crdt.Kind, key string) bool {
		var c Change
		if c, failed = w.changeAt(now, view, o, seq, kind, key); failed != nil {
			return false
		}
		if c.Entry.Key != "" && !(b.Reset && c.Deleted) {
			b.Changes = append(b.Changes, c)
			b.Bytes += c.bytes()
		}
		if b.Bytes < maxBatchBytes || seq >= end {
			return true
		}
		upto, w.live = seq, false
		return false
	})
	if err == nil {
		err = failed
	}
	return upto, err
}

func (w *Watch) changeAt(
	now crdt.Instant, view *storage.SyncedView, o crdt.Origin, seq uint64, kind crdt.Kind, key string,
) (Change, error) {
	switch kind {
	case crdt.KindRegister:
		k, err := crdt.ParseRegisterKey(key)
		if err != nil || k.Space != crdt.SpaceKV || k.Tenant != w.tenant || !strings.HasPrefix(k.Name, w.prefix) {
			return Change{}, nil
		}
		reg, found, err := view.Register(key)
		if err != nil || !found || reg.Origin != o || reg.Seq != seq {
			return Change{}, err
		}
		return RegisterChange(now.Wall, key, reg), nil
	case crdt.KindCounter:
		k, err := crdt.ParseCounterKey(key)
		if err != nil || k.Tenant != w.tenant || !strings.HasPrefix(k.Name, w.prefix) {
			return Change{}, nil
		}
		var rec storage.Cell
		found, err := view.Cell(kind, key, &rec)
		if err != nil || !found {
			return Change{}, err
		}
		return Change{Tenant: k.Tenant, Entry: Entry{Key: k.Name, Counter: true, Number: clamp(rec.Total)}}, nil
	}
	return Change{}, nil
}
