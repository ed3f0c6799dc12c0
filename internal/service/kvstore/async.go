package kvstore

import (
	"context"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
)

// TransactAsync is Transact for a caller that answers before the writes are on disk. While the disk fails or does not keep up, it
// returns a commit to wait for nevertheless, so that a crash loses only a short time.
// With onlyCounters, it also returns such a commit if the transaction has changed anything but counters and their expiries.
func (s *Store) TransactAsync(tenant string, onlyCounters bool, fn func(api.Transaction) error) (api.Commit, error) {
	run := func(t *keyvalue.Txn) error { return fn(transaction{t}) }
	wait, err := s.transact(context.Background(), tenant, nil, run, func(t *keyvalue.Txn) (commit.Wait, error) {
		t.Async = !onlyCounters || t.OnlyCounts()
		return t.Commit()
	})
	return api.Commit(wait.Flush), err
}

// AwaitAsyncReplicas is AwaitReplicas for the writes of TransactAsync, which have to reach the disk of this node first.
func (s *Store) AwaitAsyncReplicas(ctx context.Context, want api.Replicas, patience time.Duration) (have int, err error) {
	if err := s.node.Wait(ctx, s.replica.Node.RequestFlush()); err != nil {
		return 0, err
	}
	return s.AwaitReplicas(ctx, want, patience)
}
