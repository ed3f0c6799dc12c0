package replica

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/keyvalue"
	"github.com/openclaw/clawd/storage"
)

type (
	// KVEntry is a key with its value.
	KVEntry = keyvalue.Entry
	// Watch follows the changes of keys.
	Watch = keyvalue.Watch
	// Batch is a group of such changes.
	Batch = keyvalue.Batch
)

// ErrToken: no node has issued this resume token.
var ErrToken = keyvalue.ErrToken

// Watch begins a change stream: with an empty token from now on, else from the state at which a
// node issued the token.
func (r *Replica) Watch(now Instant, tenant, prefix, token string) (*Watch, error) {
	return r.feed.Watch(now, tenant, prefix, token)
}

// watched is what watchers read of a replica. It implements keyvalue.Source.
type watched struct{ *Replica }

func (w watched) Stored() crdt.VersionVector {
	w.merge.Lock()
	defer w.merge.Unlock()
	return w.durableVV.Clone()
}

func (w watched) Lacks(version crdt.VersionVector) bool {
	w.merge.Lock()
	defer w.merge.Unlock()
	for o, seq := range version {
		if seq > w.durableVV[o] && !w.runs.isCollected(o) {
			return true
		}
	}
	return false
}

func (w watched) View() (*storage.SyncedView, error) { return w.synced.Acquire(w.store) }
