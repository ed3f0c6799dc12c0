package node

import (
	"context"
	"sync"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/protocol/resp"
	"github.com/openclaw/clawd/ratelimit"
)

// RedisAsyncCounters is the value of Gateways.RedisDurability with which only changes of counters and
// of their expiries are answered before they are on disk.
const RedisAsyncCounters ratelimit.Durability = "async-counters"

// redisStore returns the store of the Redis listener, with the configured durability.
func (n *Node) redisStore() resp.Store {
	if d := n.options.Gateways.RedisDurability; d != ratelimit.Sync {
		return asyncStore{public: n.public(), onlyCounters: d == RedisAsyncCounters}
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
type asyncStore struct {
	*public
	onlyCounters bool
}

// Transact implements api.Transactor.
func (s asyncStore) Transact(tenant string, fn func(api.Transaction) error) (api.Commit, error) {
	return s.TransactAsync(tenant, s.onlyCounters, fn)
}

// AwaitReplicas implements api.Sessions.
func (s asyncStore) AwaitReplicas(ctx context.Context, want api.Replicas, patience time.Duration) (int, error) {
	return s.AwaitAsyncReplicas(ctx, want, patience)
}
