package sim

import (
	"errors"
	"fmt"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/ratelimit"
)

const tenant = "t"

func agentName(i int) string { return fmt.Sprintf("agent%d", i) }

// request is a consume call that has no response yet.
type request struct {
	agent  string
	n      int64 // tokens
	inline *ratelimit.Limit
	tries  int
}

func (q *request) of() ratelimit.Request {
	r := ratelimit.Request{Tenant: tenant, Agent: q.agent, Tokens: q.n * ratelimit.Token}
	if q.inline != nil {
		r.Inline = *q.inline
	}
	return r
}

func (w *world) newRequest(c *chance) *request {
	return &request{agent: agentName(w.someAgent(c)), n: 1 + int64(c.below(w.plan.bite()))}
}

// someAgent picks a random agent. With Zipf, the first is as active as the second and third together, and so on.
func (w *world) someAgent(c *chance) int {
	n := w.plan.Agents
	if !w.plan.Zipf {
		return c.below(n)
	}
	const unit = 840 // divisible by 1 … 8
	total := 0
	for i := range n {
		total += unit / (i + 1)
	}
	at := c.below(total)
	for i := range n {
		if at -= unit / (i + 1); at < 0 {
			return i
		}
	}
	return 0
}

// opBurst sends several requests of one client without a pause.
func (w *world) opBurst(m *machine, _ *Op, c *chance) {
	q := w.newRequest(c)
	w.coverage.hit(covBurst)
	for range 4 + c.below(12) {
		if m.proc == nil || w.broken != nil {
			return
		}
		w.consume(m.proc, &request{agent: q.agent, n: q.n})
	}
}

func (w *world) opConsume(m *machine, _ *Op, c *chance) { w.consume(m.proc, w.newRequest(c)) }

func (w *world) opInline(m *machine, _ *Op, c *chance) {
	q := w.newRequest(c)
	limit := ratelimit.Policy{Capacity: 9 + int64(c.below(2)), RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(2)}.Limit()
	q.inline, q.n = &limit, min(q.n, defaultMaxCost)
	w.consume(m.proc, q)
}

// consume makes one attempt. With `reserve`, the replica may demand another.
func (w *world) consume(p *process, q *request) {
	k := w.bucketKey(p, q)
	if k < 0 {
		return
	}
	w.noteAsked(q, k)
	var out bucket.Outcome
	r := q.of()
	if err := p.rep.Buckets.Consume(w.instant(p), &r, &out); w.failed(p, "consume", err) {
		return
	}
	w.decided(p, q, k, &out)
}

func (w *world) decided(p *process, q *request, k int, out *bucket.Outcome) {
	run := w.ledger.runs[p.run].name
	switch {
	case out.Again:
		w.logf("%s: consume %d of %s has to wait for a mark", run, q.n, q.agent)
		w.coverage.hit(covMarkAwaited)
		if q.tries++; q.tries > 50 {
			w.fail("I15", "%s, consume %d of %s: expected an answer after a mark or two, got 50 requests to wait", run, q.n, q.agent)
			return
		}
		p.await(out.Wait, func(w *world, durable bool) {
			if durable {
				w.consume(p, q)
			}
		})
	case !out.Decision.Allowed:
		w.logf("%s: consume %d of %s: denied", run, q.n, q.agent)
		w.coverage.hit(covDenied)
		w.checkDenial(p, q, k, out)
		w.checkStarved(p, q, k, out)
	default:
		w.logf("%s: consume %d of %s: allowed", run, q.n, q.agent)
		w.accept(p, k, amount{consumed: uint64(q.n * ratelimit.Token)})
		w.checkAdmission(p, q, k)
		w.checkStarved(p, q, k, out)
		w.promise(p, k, w.durability(p, q), out.Wait)
	}
}

// accept records a request that a replica has allowed.
func (w *world) accept(p *process, k int, a amount) {
	p.pending[k] = p.pending[k].plus(a)
	p.accepted[k] = p.accepted[k].plus(a)
	if p.unsent[k] == 0 && !a.zero() {
		p.unsent[k] = w.now + 1
	}
	w.promptly(p)
}

// promise records that the consumption so far must survive a crash once the client has its response.
func (w *world) promise(p *process, k int, mode ratelimit.Durability, wait commit.Wait) {
	if mode == ratelimit.Async {
		return
	}
	upto := p.accepted[k].consumed
	if wait.None() {
		p.floor[k] = max(p.floor[k], upto)
		return
	}
	p.await(wait, func(_ *world, durable bool) {
		if durable {
			p.floor[k] = max(p.floor[k], upto)
		}
	})
}

func (w *world) durability(p *process, q *request) ratelimit.Durability {
	if q.inline != nil {
		return ratelimit.Async
	}
	d := w.policyOf(&p.regs, q.agent).Durability
	if d == "" {
		return ratelimit.Async
	}
	return d
}

// opBatch consumes from several buckets, atomically in half of the cases.
func (w *world) opBatch(m *machine, _ *Op, c *chance) {
	p := m.proc
	atomic := c.permille(500)
	qs := make([]*request, 2+c.below(2))
	for i := range qs {
		qs[i] = w.newRequest(c)
	}
	w.batch(p, qs, atomic)
}

func (w *world) batch(p *process, qs []*request, atomic bool) {
	rs, keys := make([]ratelimit.Request, len(qs)), make([]int, len(qs))
	sum := make(map[int]int64)
	for i, q := range qs {
		if keys[i] = w.bucketKey(p, q); keys[i] < 0 {
			return
		}
		rs[i] = q.of()
		if sum[keys[i]] += q.n; atomic && sum[keys[i]] > w.policyOf(&p.regs, q.agent).Capacity {
			return
		}
	}
	for i, q := range qs {
		w.noteAsked(q, keys[i])
	}
	outs := make([]bucket.Outcome, len(qs))
	b, err := p.rep.Buckets.ConsumeBatch(w.instant(p), rs, atomic, nil, outs)
	if w.failed(p, "batch", err) {
		return
	}
	if !atomic {
		for i, q := range qs {
			w.decided(p, q, keys[i], &outs[i])
		}
		return
	}
	w.coverage.hit(covAtomic)
	w.logf("%s: atomic batch of %d: again %v, allowed %v", w.ledger.runs[p.run].name, len(qs), b.Again, b.Allowed)
	switch {
	case b.Again:
		if qs[0].tries++; qs[0].tries > 50 {
			w.fail("I15", "%s, an atomic batch: expected an answer after a mark or two, got 50 requests to wait", p.m.name)
			return
		}
		p.await(b.Wait, func(w *world, durable bool) {
			if durable {
				w.batch(p, qs, true)
			}
		})
	case b.Allowed:
		for i, q := range qs {
			w.accept(p, keys[i], amount{consumed: uint64(q.n * ratelimit.Token)})
		}
		for i, q := range qs {
			w.checkAdmission(p, q, keys[i])
			w.promise(p, keys[i], w.durability(p, q), b.Wait)
		}
	}
}

func (w *world) opRefund(m *machine, _ *Op, c *chance) {
	p := m.proc
	q := w.newRequest(c)
	k := w.bucketKey(p, q)
	if k < 0 {
		return
	}
	w.noteAsked(q, k)
	r := q.of()
	given, _, err := p.rep.Buckets.Refund(w.instant(p), &r, nil)
	if w.failed(p, "refund", err) {
		return
	}
	known := w.ledger.sum(&p.know, k).plus(p.pending[k])
	want := min(uint64(r.Tokens), known.consumed-min(known.consumed, known.refunded))
	if uint64(given) != want && !p.know.lossy && !w.forgotLiveNode && !w.ledger.doubtful(&p.know, k) {
		w.fail("I11", "%s refunds %s: expected %dµ of the %s it knows of, got %dµ", p.m.name, q.agent, want, tokens(known), given)
	}
	w.logf("%s: refund %d of %s: %d", w.ledger.runs[p.run].name, q.n, q.agent, given/ratelimit.Token)
	if given > 0 {
		w.coverage.hit(covRefund)
		w.unclear(k)
		w.accept(p, k, amount{refunded: uint64(given)})
	}
}

// bucketKey returns the ledger's index of a request's bucket.
func (w *world) bucketKey(p *process, q *request) int {
	key := crdt.BucketKey{Tenant: tenant, Agent: q.agent, Epoch: w.epochOf(&p.regs, q.agent)}
	if q.inline != nil {
		key.Inline = string(q.inline.AppendInline(nil))
	}
	return w.ledger.key(crdt.KindBucket, key.Encode())
}

// opExplain asks a replica to explain an agent, and compares that with the ledger.
func (w *world) opExplain(m *machine, _ *Op, c *chance) {
	p := m.proc
	w.checkGauge(p)
	q := w.newRequest(c)
	r := q.of()
	v, err := p.rep.Explain(w.instant(p), &r)
	if w.failed(p, "explain", err) {
		return
	}
	w.checkLevels(p, q.agent, &v)
	w.checkExact(p, q, v.Own().Level)
	var want, least amount
	epoch := w.epochOf(&p.regs, q.agent)
	for k, key := range w.ledger.keys {
		if key.kind == crdt.KindBucket && key.agent == q.agent && key.epoch == epoch {
			want = want.plus(w.ledger.sum(&p.know, k)).plus(p.pending[k])
			least = least.plus(w.ledger.sure(&p.know, k)).plus(p.pending[k])
		}
	}
	got := amount{v.Total.Consumed.Lo, v.Total.Refunded.Lo}
	if !(got.within(want) && (p.know.lossy || least.within(got))) && !w.forgotLiveNode {
		w.fail("I4", "%s explains %s: expected %s, of which it was told, got %s", p.m.name, q.agent, tokens(want), tokens(got))
	}
}

// checkLevels checks that an agent's buckets are within their bounds.
func (w *world) checkLevels(p *process, agent string, v *bucket.AgentView) {
	for i := range v.Buckets {
		b := &v.Buckets[i]
		l := b.Policy.Limit()
		if floor := l.FloorAmong(len(p.rep.Buckets.View().Peers) + 1); b.Level > l.Capacity || b.Level < -floor {
			w.fail("I7", "the level of %s at %s: expected −%d … %d, got %d", agent, p.m.name, floor, l.Capacity, b.Level)
		}
		if b.Level == -l.Floor && l.Floor > 0 {
			w.coverage.hit(covFloor)
		}
	}
}

// checkAfterMerge sometimes checks an agent of a page directly after the merge, when its debt is largest.
func (w *world) checkAfterMerge(p *process, page *antientropy.Page, m *message) {
	c := m.chance // a copy, so that these draws do not affect others
	if len(page.Entries) == 0 || p.m.faulty || !c.permille(100) {
		return
	}
	e := &page.Entries[c.below(len(page.Entries))]
	k, err := crdt.ParseBucketKey(e.Key)
	if e.Kind != crdt.KindBucket || err != nil || k.Agent == teamPolicy {
		return
	}
	v, err := p.rep.Explain(w.instant(p), &ratelimit.Request{Tenant: tenant, Agent: k.Agent})
	if isLimited(k.Agent) && w.limitsKnown(p) {
		w.periods(p) // the call has advanced the periods
	}
	if !w.failed(p, "explain", err) {
		w.checkLevels(p, k.Agent, &v)
	}
}

// failed reports whether a call returned an error. That is permitted only after an injected disk fault, and ends the
// process.
func (w *world) failed(p *process, what string, err error) bool {
	switch {
	case err == nil:
		return false
	case p.m.faulty:
		w.logf("%s: %s fails: %v", p.m.name, what, err)
		w.endAfterDiskFailure(p.m)
	default:
		w.fail("calls", "%s, %s: expected success on a disk that works, got %v", p.m.name, what, err)
	}
	return true
}

// refused is like failed, for calls that the replica may reject.
func (w *world) refused(p *process, what string, err error, allowed ...error) bool {
	for _, a := range allowed {
		if errors.Is(err, a) {
			return true
		}
	}
	return w.failed(p, what, err)
}
