package node

import (
	"context"
	"sync"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/protocol/resp"
	"github.com/openclaw/clawd/ratelimit"
)

// redisStore returns the store of the Redis listener, with the configured durability.
func (n *Node) redisStore() resp.Store {
	if n.options.Gateways.RedisDurability == ratelimit.Async {
		return asyncStore{n.public()}
	}
	return n.public()
}

// redisProgramRunner runs the scripts and transactions that other nodes send to this one. It is made
// at the first call, so that only then its metrics exist.
func (n *Node) redisProgramRunner() api.ProgramRunner {
	runner := sync.OnceValues(func() (api.ProgramRunner, error) {
		o, err := n.redisOptions()
		return resp.NewProgramRunner(n.group.Context(), o), err
	})
	return func(tenant string, program []byte, tx api.Transaction) ([]byte, bool, error) {
		run, err := runner()
		if err != nil {
			return nil, false, err
		}
		return run(tenant, program, tx)
	}
}

// asyncStore answers writes before their flush.
type asyncStore struct{ *public }

// Transact implements api.Transactor.
func (s asyncStore) Transact(tenant string, fn func(api.Transaction) error) (api.Commit, error) {
	return s.TransactAsync(tenant, fn)
}

// AwaitReplicas implements api.Sessions.
func (s asyncStore) AwaitReplicas(ctx context.Context, want api.Replicas, patience time.Duration) (int, error) {
	return s.AwaitAsyncReplicas(ctx, want, patience)
}
