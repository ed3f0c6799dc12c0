package keyvalue

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/storage"
)

// Watch follows the keys of a tenant with a prefix.
type Watch struct {
	store          *Store
	feed           *Feed
	tenant, prefix string
	version        crdt.VersionVector // everything up to it was delivered
	issued         int64              // the hour of the token with which the watch began, unix ms
	listed         crdt.VersionVector // of the store when the last reset began; the watch needs no tombstone up to it
	next           uint64             // flush to read next from the feed
	live           bool               // reads the feed; else the index
	delivered      uint64             // generation up to which the index has delivered everything
	reset          bool               // begins with a full listing
	listing        bool               // rest belongs to a Reset, after which no key needs a deletion
	synced         bool               // a batch has reported Synced

	// rest has the changes up to version that no batch has had room for, and before is the version without them.
	rest   Batch
	before crdt.VersionVector
}

// Watch begins a change stream: with an empty token from now on, else from the state at which a
// node issued the token.
func (s *Store) Watch(now crdt.Instant, tenant, prefix, token string) (*Watch, error) {
	f := s.feed
	f.watched.Store(true)
	w := &Watch{store: s, feed: f, tenant: tenant, prefix: prefix, issued: now.Wall}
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
	w.version, w.issued = version, at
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
func (w *Watch) Token(now crdt.Instant) string {
	switch {
	case w.reset:
		return encodeToken(nil, 0) // so old that it begins with a listing, too
	case len(w.rest.Changes) > 0:
		return encodeToken(w.before, now.Wall)
	}
	return encodeToken(w.version, now.Wall)
}

// Batch is what Next delivers.
type Batch struct {
	Reset   bool // the receiver must discard its state: all present entries follow
	Changes []Change
	Synced  bool // with these changes, the watch has caught up with the store for the first time
	// Ready is closed when there may be more changes; nil if there are more already.
	Ready <-chan struct{}
	Bytes int // about what Changes take in memory
}

// maxBatchBytes is the approximate size of a Batch, which stays in memory until a possibly slow
// client has read it.
const maxBatchBytes = 256 << 10

// Next returns the changes since the last call; it never blocks.
func (w *Watch) Next(now crdt.Instant) (b Batch, err error) {
	if len(w.rest.Changes) == 0 {
		w.before = w.version
		if w.rest, err = w.changes(now); err != nil {
			return Batch{}, err
		}
		if w.rest.Reset {
			w.before = nil
		}
		w.rest.Changes = lastOfEach(w.rest.Changes)
	}
	b.Reset, w.rest.Reset = w.rest.Reset, false
	w.listing = w.listing || b.Reset
	if err := w.takeRest(now, &b); err != nil {
		return Batch{}, err
	}
	if len(w.rest.Changes) == 0 {
		b.Ready, b.Synced = w.rest.Ready, w.live && !w.synced
		w.rest = Batch{}
		w.synced = w.synced || w.live
		w.listing = false
	}
	return b, nil
}

// takeRest moves changes to a batch. It completes partial ones from the disk, so that no crash undoes what a watcher has received.
func (w *Watch) takeRest(now crdt.Instant, b *Batch) (err error) {
	var view *storage.SyncedView
	if slices.ContainsFunc(w.rest.Changes, func(c Change) bool { return c.partial }) {
		if view, err = w.feed.source.View(); err != nil {
			return err
		}
		defer view.Release()
	}
	for completed := 0; len(w.rest.Changes) > 0 && completed < maxBatchBytes; w.rest.Changes = w.rest.Changes[1:] {
		c := w.rest.Changes[0]
		if c.partial {
			if c, err = w.store.storedChange(now, &view.Queries, c.Tenant, c.Entry.Key); err != nil {
				return err
			}
			completed += c.Entry.bytes()
		}
		if !c.Deleted || !w.listing {
			b.Changes, b.Bytes = append(b.Changes, c), b.Bytes+c.bytes()
		}
	}
	return nil
}

// storedChange returns the state of a key on disk.
func (s *Store) storedChange(now crdt.Instant, disk *storage.Queries, tenant, key string) (Change, error) {
	c := Change{Tenant: tenant, Entry: Entry{Key: key}}
	reg, _, err := readUnlessExpired(now, disk, Key(tenant, key).Encode())
	switch {
	case err != nil:
	case IsValue(&reg, now.Wall):
		c.Entry = EntryOf(key, reg)
	case isSet(&reg, now.Wall):
		c.Entry.Set, c.Entry.ExpiresAt = true, reg.ExpiresAt
		err = setReader{store: s, disk: disk, prefix: setPrefix(tenant, key), epoch: OldestEpoch(&reg)}.fill(&c.Entry)
	default:
		var cell storage.Cell
		epoch := EpochOf(&reg, now.Wall)
		c.Entry.Counter, err = disk.Cell(crdt.KindCounter, counterKey(tenant, key, epoch), &cell)
		c.Deleted = !c.Entry.Counter
		if c.Entry.Counter {
			c.Entry.Number, _ = cell.Total.Int64() // the nearest value, if a merge has left the range
			c.Entry.ExpiresAt = CounterExpiry(&reg, now.Wall)
			_, err = disk.Cell(crdt.KindCounter, fractionKey(tenant, key, epoch), &cell)
			c.Entry.addFractions(cell.Total)
		}
	}
	return c, err
}

// readUnlessExpired returns a register, or only the head of a large value that no reader sees.
func readUnlessExpired(now crdt.Instant, disk *storage.Queries, name string) (crdt.Register, bool, error) {
	head, found, err := disk.Head(name)
	if head.Omitted != 0 && head.Visible(now.Wall) {
		return disk.Register(name)
	}
	return head, found, err
}

// lastOfEach leaves out the partial changes that another one of the same key follows, so that a set is read once.
func lastOfEach(changes []Change) []Change {
	var later map[string]bool
	for i := len(changes) - 1; i >= 0; i-- {
		if c := &changes[i]; c.partial && later[c.Entry.Key] {
			c.Entry.Key = ""
		} else if c.partial {
			if later == nil {
				later = make(map[string]bool)
			}
			later[c.Entry.Key] = true
		}
	}
	return slices.DeleteFunc(changes, func(c Change) bool { return c.Entry.Key == "" })
}

func (w *Watch) changes(now crdt.Instant) (Batch, error) {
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
	runs, err := view.Runs()
	if err != nil {
		return Batch{}, err
	}
	since := w.version
	w.reset = w.reset || w.missesTombstones(vectors)
	if w.reset {
		since = nil
		w.issued = now.Wall
		w.listed = make(crdt.VersionVector, len(vectors))
		for o, v := range vectors {
			w.listed[o] = v.Seq
		}
	}
	b := Batch{Reset: w.reset}
	if w.reset && w.prefix != "" {
		listed, complete, err := w.listPrefix(now, view)
		if err != nil {
			return Batch{}, err
		}
		if complete { // only what is beyond the vectors remains for the index
			b.Changes = listed
			since = w.listed
		}
	}
	version := make(crdt.VersionVector, len(vectors))
	for _, o := range slices.Sorted(maps.Keys(vectors)) {
		if !w.live {
			version[o] = since[o] // the next batch has it
		} else if version[o], err = w.scan(now, view, o, since[o], vectors[o].Seq, &b); err != nil {
			return Batch{}, err
		}
	}
	for _, o := range slices.Sorted(maps.Keys(runs)) {
		if _, scanned := vectors[o]; scanned || !w.live {
			continue
		}
		// Only the first pages of this run have arrived. The feed will not repeat their changes, but its versions will cover them.
		if _, err := w.scan(now, view, o, since[o], 0, &b); err != nil {
			return Batch{}, err
		}
	}
	w.version = version
	w.delivered = view.Flush
	w.reset = false
	if !w.live {
		w.store.tombstones.readUntil.Store(now.Mono + batchTimeout.Nanoseconds())
	}
	return b, nil
}

// listPrefix reads the keys of the watch by their prefix, unless they exceed one batch. A longer
// listing follows the index, which has the keys of all prefixes, but in which a token can resume.
func (w *Watch) listPrefix(now crdt.Instant, view *storage.SyncedView) (list []Change, complete bool, err error) {
	bytes := 0
	add := func(c Change) bool {
		if w.wants(c) && !c.Deleted {
			list = append(list, c)
			bytes += c.bytes()
		}
		return bytes < maxBatchBytes
	}
	err = view.Registers(Key(w.tenant, w.prefix).Encode(), "", func(key string, reg crdt.Register) bool {
		return add(registerChange(now.Wall, key, &reg))
	})
	if err == nil {
		err = view.Cells(crdt.KindCounter, w.tenant+"\x00"+w.prefix, "", func(key string, _ *storage.Cell) bool {
			return add(counterChange(key))
		})
	}
	return list, bytes < maxBatchBytes, err
}

// batchTimeout is how long tombstones wait for a watch to read its next batch from the index.
const batchTimeout = 30 * time.Second

// missesTombstones reports whether this node has ended tombstones that the watch has not delivered. stored are the vectors of a view
// that was taken before the call.
func (w *Watch) missesTombstones(stored map[crdt.Origin]storage.Vector) bool {
	for o, seq := range w.store.tombstones.Horizon() {
		if max(w.version[o], w.listed[o]) >= seq {
			continue
		}
		_, named := w.version[o]
		_, kept := stored[o]
		// Versions leave out a collected run. A token without the run is either later than its collection or earlier than its start.
		if named || kept || w.issued < w.store.peers.Runs()[o].SealedAt+time.Hour.Milliseconds() {
			return true
		}
	}
	return false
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
		if c.Entry.Key != "" {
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
	var c Change
	switch {
	case kind == crdt.KindCounter:
		c = counterChange(key)
	case kind == crdt.KindRegister && w.mayWant(key):
		reg, found, err := readUnlessExpired(now, &view.Queries, key)
		if err != nil || !found || reg.Origin != o || reg.Seq != seq {
			return Change{}, err
		}
		c = registerChange(now.Wall, key, &reg)
		c.partial = c.partial || c.Deleted // a counter may have followed, whose rows come earlier in the index
	}
	if !w.wants(c) {
		return Change{}, nil
	}
	return c, nil
}

// mayWant reports whether the change of a register may concern the watch, without reading it.
func (w *Watch) mayWant(key string) bool {
	k, err := crdt.ParseRegisterKey(key)
	return err == nil && k.Tenant == w.tenant && (k.Space == crdt.SpaceSet || k.Space == crdt.SpaceKV && strings.HasPrefix(k.Name, w.prefix))
}
