package decide

import (
	"context"
	"fmt"
	"sync"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/service/packed"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// underWay is the set of the idempotency keys whose calls this node is processing.
type underWay struct {
	mu   sync.Mutex
	keys map[onceName]bool
}

type onceName struct{ tenant, key string }

// begin adds a key, and reports false if it is there already.
func (u *underWay) begin(k onceName) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.keys[k] {
		return false
	}
	if u.keys == nil {
		u.keys = make(map[onceName]bool)
	}
	u.keys[k] = true
	return true
}

func (u *underWay) end(k onceName) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.keys, k)
}

// BeginOnce implements api.OnceKeeper.
func (s *Decider) BeginOnce(ctx context.Context, o *api.Once) ([]byte, error) {
	if s.node.FlushFails() {
		return nil, fmt.Errorf("%w: cannot store the idempotency key: changes do not reach the disk", api.ErrUnavailable)
	}
	name := onceName{o.Tenant, o.Key}
	if !s.once.begin(name) {
		return nil, api.ErrUnderWay
	}
	answer, found, err := s.replica.Calls.Recall(s.node.Now(), translate.Once(o))
	if err == nil && !found {
		return nil, nil
	}
	s.once.end(name)
	s.node.CoverReplay(ctx)
	if err != nil {
		return nil, translate.Error(err)
	}
	return packed.Decode(answer), nil
}

// packsAnswer reports whether the answer to a reservation is stored in packed form. Only those are
// that a client or a standalone sidecar needs for its own retries, and that expire within minutes.
func packsAnswer(q *hold.Request, o *api.Once) bool {
	return o.ForRetries || q.Marks&hold.ByStandalone != 0
}

// EndOnce implements api.OnceKeeper.
func (s *Decider) EndOnce(o *api.Once) { s.once.end(onceName{o.Tenant, o.Key}) }

// KeepOnce implements api.OnceKeeper.
func (s *Decider) KeepOnce(ctx context.Context, o *api.Once, answer []byte) error {
	wait, err := s.replica.Calls.Keep(s.node.Now(), translate.Once(o), answer)
	if err != nil {
		return err
	}
	return s.node.Wait(ctx, wait)
}

// consumeOnce is consume for a call with an idempotency key.
func (s *Decider) consumeOnce(ctx context.Context, o *api.Once, q *ratelimit.Request) (ratelimit.Decision, error) {
	var d [1]ratelimit.Decision
	_, err := s.batchOnce(ctx, o, []ratelimit.Request{*q}, false, make([]bucket.Outcome, 1), d[:])
	return d[0], err
}

// batchOnce is consumeBatch for a call with an idempotency key. Unlike consumeBatch, it takes nothing while one request of the batch
// has to wait for the disk.
func (s *Decider) batchOnce(
	ctx context.Context, o *api.Once, qs []ratelimit.Request, atomic bool, outs []bucket.Outcome, out []ratelimit.Decision,
) (binding int, err error) {
	once := translate.Once(o)
	once.Answer = func(outs []bucket.Outcome, b *bucket.BatchOutcome) []byte {
		decisionsOf(outs, out)
		if !atomic {
			return o.Decided(out, lastGrantable(out))
		}
		return o.Decided(out, b.Binding)
	}
	var b replica.OnceOutcome
	now := s.node.Now()
	err = s.decideFinally(ctx, &now, func() (_ commit.Wait, _ bool, err error) {
		b, err = s.replica.Calls.Consume(now, qs, atomic, once, outs)
		o.Kept = b.Kept && err == nil
		return b.Wait, b.Again, err
	}, func() error { return s.withdraw(o) })
	if err != nil {
		return -1, err
	}
	decisionsOf(outs, out)
	return b.Binding, nil
}

// withdraw reverses a call with an idempotency key, if it has taken effect.
func (s *Decider) withdraw(o *api.Once) error {
	if !o.Kept {
		return nil
	}
	return s.replica.Calls.Withdraw(s.node.Now(), translate.Once(o))
}
