package replica

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/errkind"
	"github.com/openclaw/clawd/node/bucket"
	"github.com/openclaw/clawd/node/claim"
	"github.com/openclaw/clawd/node/commit"
	"github.com/openclaw/clawd/node/keyvalue"
)

// Commit is keyvalue.Txn.Commit for a call with a key. The writes and the claim enter one flush. If another node has executed the
// key, too, one of both reverses its increments.
func (ic *Calls) Commit(t *keyvalue.Txn, once *Once, answer []byte) (commit.Wait, error) {
	call := claim.Call{Answer: answer}
	t.Increments(func(cell string, by int64) { call.Effects = append(call.Effects, bucket.CounterEffect(cell, by)) })
	if len(call.Encode()) > crdt.MaxValueBytes {
		return commit.Wait{}, errManyCounters
	}
	defer ic.node.Group().End()
	if _, err := t.Commit(); err != nil {
		return commit.Wait{}, err
	}
	err := ic.keep(t.Now, once, &call)
	return ic.node.RequestFlush(), err
}

var errManyCounters = errkind.New(errkind.TooLarge, "the keys of these counters are too long for one idempotency key: divide the batch")
