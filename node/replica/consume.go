package replica

import (
	"fmt"
	"sync/atomic"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/hold"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

const (
	reserve   = ratelimit.Reserve
	syncWrite = ratelimit.Sync
)

// maxInline is how many inline policies of one agent may live on a node.
const maxInline = 8

// Request is what all layers ask the limiter.
type Request = ratelimit.Request

// Effect is what a call changed of one bucket.
type Effect = ratelimit.Effect

// mode says how a request is evaluated, beside what it asks for.
type mode uint8

const (
	admitted  mode = 1 << iota // do not ask the tenant's quotas: they allowed the request, or it begins nothing new
	allLimits                  // include limits of open holds, and leave out those of sessions if q names none
	withPools                  // ask pools, too, and draw nothing
)

// Outcome is the answer, and what has to happen before it may be given.
type Outcome struct {
	Decision ratelimit.Decision
	// Wait is the flush generation that must be durable before the answer
	// leaves; 0 = none.
	Wait uint64
	// Again: nothing was decided yet; decide again once Wait is durable.
	Again bool
}

// limiter decides requests: it finds the buckets that limit an agent, checks them, and takes from them.
type limiter struct {
	cellTable
	tenantQuotas
	holds hold.Table                // for limits on the number of open holds; guarded by the merge lock
	stops atomic.Pointer[stopTable] // nil if no agent is stopped
}

// Consume decides one request. It takes the tokens when it allows.
func (lim *limiter) Consume(now Instant, q *Request, out *Outcome) error {
	return lim.consume(now, q, 0, nil, out)
}

// consume is Consume in a mode. It appends to effects, if not nil, what it took of each bucket.
func (lim *limiter) consume(now Instant, q *Request, m mode, effects *[]Effect, out *Outcome) error {
	*out = Outcome{}
	if stop := lim.StopOf(q.Tenant, q.Agent); stop != nil {
		out.Decision = stop.Deny(q)
		return nil
	}
	sh, c, hash, err := lim.lockBucket(now, q, m)
	if err != nil {
		return err
	}
	defer sh.mu.Unlock()
	return lim.decideLocked(sh, hash, c, now, q, effects, out)
}

// decideLocked decides a request by the plan of its agent, whose own bucket c is.
func (lim *limiter) decideLocked(sh *shard, hash uint64, c *cell, now Instant, q *Request, effects *[]Effect, out *Outcome) error {
	if c.policy.Single {
		return lim.decideSingleLocked(sh, hash, c, now, q, effects, out)
	}
	if c.policy.Strict && lim.allowStrictLocked(sh, c, now, q, effects, out) {
		return nil
	}
	return lim.decidePlanLocked(sh, hash, c, now, q, effects, out)
}

// decideSingleLocked is decidePlanLocked for a plan of one limit, the agent's own bucket, as nearly all agents have it. It needs no
// list of debits and looks at the bucket once instead of three times, which saves 40 % of the decision (170 ns instead of 285 ns).
func (lim *limiter) decideSingleLocked(sh *shard, hash uint64, c *cell, now Instant, q *Request, effects *[]Effect, out *Outcome) error {
	n, limit, view := q.Tokens, c.limit(), lim.view.Load()
	if n > limit.Capacity {
		return &LimitError{c.policy.Plan.Rules[0]}
	}
	if limit.Durability == reserve && c.bucket.Level(now.Mono, limit, view) >= n && !lim.coverLocked(sh, c, n, out) {
		return nil
	}
	lim.captureIfDueLocked(sh, c)
	if c.policy.Adaptive {
		lim.decideAdaptive(c, now, q, out)
	} else {
		out.Decision = c.bucket.Decide(now.Mono, c.policy, view, n)
	}
	if out.Decision.Allowed {
		if c.policy.Inline && !sh.alone(hash, c) { // which saves hashing the key again
			lim.shareLocked(sh, c, now, n)
		}
		lim.countLocked(sh, c, now, uint64(n))
		out.Wait = lim.waitOf(c)
		if effects != nil {
			*effects = append(*effects, Effect{Bucket: c.key(), Tokens: n})
		}
	}
	return nil
}

// bookLocked counts consumption of a bucket, and charges its inline siblings.
func (lim *limiter) bookLocked(sh *shard, c *cell, now Instant, n uint64) {
	if c.policy.Inline {
		lim.shareLocked(sh, c, now, int64(n))
	}
	lim.countLocked(sh, c, now, n)
}

// countLocked adds n to what this node consumed of a bucket. The node's sum leaves out buckets of limits: it is of what agents
// consumed.
func (lim *limiter) countLocked(sh *shard, c *cell, now Instant, n uint64) {
	lim.noteChangeLocked(sh, c, now, true)
	c.consume(n)
	lim.markDirtyLocked(sh, c)
	if !c.policy.Limited {
		sh.consumed += n
	}
}

// waitOf is the generation an answer about c has to wait for.
func (lim *limiter) waitOf(c *cell) uint64 {
	if c.limit().Durability != syncWrite {
		return 0
	}
	lim.requestFlush()
	return lim.nextFlush.Load() // a dirty cell that is about to change is of the present epoch
}

// coverLocked reports whether the durable high-water mark covers n more µtok. If not, it asks for a higher mark, and the
// decision has to be made again once that is durable. A request that is denied needs no mark.
func (lim *limiter) coverLocked(sh *shard, c *cell, n int64, out *Outcome) bool {
	need := c.ownConsumed() + uint64(n)
	if need <= c.marks().mark {
		return true
	}
	lim.captureIfDueLocked(sh, c)
	m := &c.needRare().marks
	m.want = max(m.want, need+reserveStep(c.policy))
	lim.markDirtyLocked(sh, c)
	out.Wait, out.Again = lim.nextFlush.Load(), true
	lim.requestFlush()
	return false
}

// ownConsumed is this run's consumption in the present generation of its row.
func (c *cell) ownConsumed() uint64 { return c.pendingConsumed + c.own.Consumed }

// reserveStep is δ of the reserve mode: 1 % of the capacity or one second of
// refill, whichever is more. Nothing refills a budget.
func reserveStep(p *ratelimit.Compiled) uint64 {
	step := p.Limit.Capacity / 100
	if !p.Unfolded {
		step = max(step, p.Limit.PerSecond())
	}
	return uint64(step)
}

// lockBucket finds the bucket a request is about and returns it with its
// shard locked. With an error nothing is locked.
func (lim *limiter) lockBucket(now Instant, q *Request, m mode) (*shard, *cell, uint64, error) {
	var space [keySpace]byte
	key := lim.bucketOf(space[:0], q)
	sh, hash := lim.locateOwner(key[:ownerLen(q)])
	sh.mu.Lock()
	c, err := lim.bucketLocked(sh, hash, key, now, q, m)
	if err != nil {
		sh.mu.Unlock()
		return nil, nil, 0, err
	}
	return sh, c, hash, nil
}

// bucketLocked finds or makes the bucket of key under the present policies.
func (lim *limiter) bucketLocked(sh *shard, hash uint64, key []byte, now Instant, q *Request, m mode) (*cell, error) {
	c := sh.find(hash, key)
	if m&admitted == 0 {
		if err := lim.admitLocked(sh, hash, key, c, now, q); err != nil {
			return nil, err
		}
	}
	if c == nil {
		var err error
		if c, err = lim.newBucketLocked(sh, hash, key, now, q); err != nil {
			return nil, err
		}
	}
	lim.bindIfDueLocked(sh, c, now)
	c.used = tickOf(now.Mono)
	return c, nil
}

// bindIfDueLocked brings a bucket under the present policies.
func (t *cellTable) bindIfDueLocked(sh *shard, c *cell, now Instant) {
	if c.bound != t.policies.Load().Gen {
		t.rebindLocked(sh, c, now)
	}
}

func (t *cellTable) rebindLocked(sh *shard, c *cell, now Instant) {
	t.captureIfDueLocked(sh, c)
	t.bindLocked(c, now)
}

// bucketOf is the cell key for q: the inline policy is part of it, unless the
// agent's policy forbids inline ones.
func (lim *limiter) bucketOf(b []byte, q *Request) []byte {
	if q.Inline.Capacity == 0 || !lim.policies.Load().Table(q.Tenant).InlineAllowed(q.Agent) {
		return lim.appendBucketCellKey(b, q.Tenant, q.Agent)
	}
	b = lim.appendBucketCellKey(b, q.Tenant, q.Agent)
	return q.Inline.AppendInline(b)
}

func (lim *limiter) newBucketLocked(sh *shard, hash uint64, key []byte, now Instant, q *Request) (*cell, error) {
	if err := lim.roomLocked(sh); err != nil {
		return nil, err
	}
	if q.Inline.Capacity == 0 {
		return lim.loadLocked(sh, hash, key, now, true)
	}
	if c, err := lim.loadLocked(sh, hash, key, now, false); c != nil || err != nil {
		return c, err
	}
	if err := lim.checkInlineLocked(sh, hash, string(key[1:])); err != nil {
		return nil, err
	}
	return lim.loadLocked(sh, hash, key, now, true)
}

// checkInlineLocked refuses one more inline bucket of an agent that has as
// many as allowed. It runs only when a new bucket is about to be made.
func (lim *limiter) checkInlineLocked(sh *shard, hash uint64, key string) error {
	k, err := crdt.ParseBucketKey(key)
	if err != nil || k.Inline == "" {
		return err
	}
	k.Inline = ""
	prefix := k.Encode()
	base := appendCellKey(nil, crdt.KindBucket, prefix)
	live := 0
	sh.each(hash, base, func(c *cell) {
		if !c.is(base) {
			live++
		}
	})
	err = lim.store.Cells(crdt.KindBucket, prefix, "", func(key string, _ *storage.Cell) bool {
		if key != prefix && sh.find(hash, appendCellKey(nil, crdt.KindBucket, key)) == nil {
			live++
		}
		return live < maxInline
	})
	if err != nil {
		return err
	}
	if live >= maxInline {
		return fmt.Errorf("%w: at most %d", ErrTooManyInline, maxInline)
	}
	return nil
}
