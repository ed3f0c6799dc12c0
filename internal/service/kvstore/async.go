package kvstore

import (
	"context"
	"time"

	"github.com/openclaw/clawd/api"
)

// TransactAsync is Transact for a caller that answers before the writes are on disk. While the disk fails or does not keep up, it
// returns a commit to wait for nevertheless, so that a crash loses only a short time.
// With onlyCounters, it also returns such a commit if the transaction has changed anything but counters and their expiries.
func (s *Store) TransactAsync(tenant string, onlyCounters bool, fn func(api.Transaction) error) (api.Commit, error) {
	t := s.replica.KV.Begin(tenant, s.node.Now)
	defer t.End()
	if err := fn(transaction{t}); err != nil {
		return 0, err
	}
	t.Async = !onlyCounters || t.OnlyCounts()
	wait, err := t.Commit()
	return api.Commit(wait.Flush), err
}

// AwaitAsyncReplicas is AwaitReplicas for the writes of TransactAsync, which have to reach the disk of this node first.
func (s *Store) AwaitAsyncReplicas(ctx context.Context, want api.Replicas, patience time.Duration) (have int, err error) {
	if err := s.node.Wait(ctx, s.replica.Node.RequestFlush()); err != nil {
		return 0, err
	}
	return s.AwaitReplicas(ctx, want, patience)
}
