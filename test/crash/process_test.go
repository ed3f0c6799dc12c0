package crash

import (
	"errors"
	"fmt"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/sim/link"
)

// stage is the progress of a flush.
type stage uint8

const (
	idle    stage = iota
	begun         // the dirty set was taken
	applied       // the batch is visible, but a crash may undo it
	synced        // it is durable, and no client has an answer yet
)

// request is a consumption by one agent, or by several at once.
type request struct {
	agents []string
	tokens []int64
	inline *ratelimit.Limit
}

const (
	maxTokens = 5  // of one agent in a request
	maxBatch  = 15 // of one agent in an atomic batch
)

// reserveStep is δ of the policy with durability reserve, in µtok.
const reserveStep = 30 * token

// consume calls the replica, and records what it accepted.
func (p *process) consume(q request) error {
	qs := make([]ratelimit.Request, len(q.agents))
	for i, a := range q.agents {
		qs[i] = ratelimit.Request{Tenant: tenant, Agent: a, Tokens: q.tokens[i] * token}
		if q.inline != nil {
			qs[i].Inline = *q.inline
		}
	}
	keys := make([]cellKey, len(qs))
	for i := range qs {
		keys[i] = p.bucket(qs[i].Agent, q.inline)
	}
	outs := make([]bucket.Outcome, len(qs))
	if len(qs) == 1 {
		if err := p.rep.Buckets.Consume(p.n.now(), &qs[0], &outs[0]); err != nil {
			return err
		}
		p.took(q, keys, outs[0].Decision.Allowed, outs[0].Again, outs[0].Wait)
		return nil
	}
	b, err := p.rep.Buckets.ConsumeBatch(p.n.now(), qs, true, nil, outs)
	if err != nil {
		return err
	}
	p.took(q, keys, b.Allowed && !b.Again, b.Again, b.Wait)
	return nil
}

func (p *process) took(q request, keys []cellKey, allowed, again bool, wait commit.Wait) {
	l := p.n.w.ledger
	for i, k := range keys {
		if durabilityOf(q.agents[i]) == ratelimit.Reserve && q.inline == nil {
			l.promise(p.n.id, k, ratelimit.Reserve).asked = true
		}
	}
	if again {
		p.again = append(p.again, q)
		return
	}
	if !allowed {
		return
	}
	for i, k := range keys {
		d := durabilityOf(q.agents[i])
		if q.inline != nil {
			d = ratelimit.Async
		}
		a := amount{consumed: uint64(q.tokens[i]) * token}
		p.accepted(k, d, d, a, wait)
	}
}

// accepted notes an amount of a counter. Its durability decides when the client gets the answer.
func (p *process) accepted(k cellKey, d, kept ratelimit.Durability, a amount, wait commit.Wait) {
	promise := p.n.w.ledger.accept(p.run, k, d, a)
	switch {
	case kept == ratelimit.Async: // acknowledged once it is flushed
	case wait.None():
		promise.kept = promise.kept.plus(a)
	default:
		p.waiting = append(p.waiting, waiter{wait.Flush, func() { promise.kept = promise.kept.plus(a) }})
	}
}

// bucket is the key under which the replica keeps an agent's bucket now.
func (p *process) bucket(agent string, inline *ratelimit.Limit) cellKey {
	k := crdt.BucketKey{Tenant: tenant, Agent: agent, Epoch: p.version(crdt.RegisterKey{Space: crdt.SpaceAgent, Tenant: tenant, Name: agent})}
	if inline != nil {
		k.Inline = string(inline.AppendInline(nil))
	}
	return cellKey{crdt.KindBucket, k.Encode()}
}

// readRegister reads a register for the test's own records, without injected faults. Pebble opens a table once for all
// who wait for it. So the read can still get the fault that has struck a background job just before the pause. Pebble
// then forgets that attempt, and the next read opens the table itself. An error that remains is returned.
func (p *process) readRegister(key crdt.RegisterKey) (reg crdt.Register, found bool, err error) {
	const backgroundJobs = 3 // two compactions, and the collector of table statistics
	defer p.n.faults.pause()()
	for range 1 + backgroundJobs {
		if reg, found, err = p.rep.Registers.Get(key.Encode()); err == nil || !errors.Is(err, p.n.faults.err) {
			break
		}
	}
	return reg, found, err
}

// version returns the replica's version of a register, or 0. That of an agent's deletion is the epoch of its buckets,
// and that of a key is the epoch of its counter.
func (p *process) version(key crdt.RegisterKey) crdt.HLC {
	reg, _, err := p.readRegister(key)
	if errors.Is(err, storage.ErrFailed) {
		p.failed = true // nothing that it accepts from now on reaches the disk
		return 0
	}
	p.n.w.must(err)
	return reg.Version
}

// void reports whether a counter was deleted as far as the replica knows.
func (p *process) void(k cellKey) bool {
	if k.kind == crdt.KindCounter {
		ck, err := crdt.ParseCounterKey(k.key)
		p.n.w.must(err)
		return p.version(crdt.RegisterKey{Space: crdt.SpaceKV, Tenant: tenant, Name: ck.Name}) > ck.Epoch
	}
	bk, err := crdt.ParseBucketKey(k.key)
	p.n.w.must(err)
	return p.version(crdt.RegisterKey{Space: crdt.SpaceAgent, Tenant: tenant, Name: bk.Agent}) > bk.Epoch
}

func (p *process) refund(agent string, tokens int64) error {
	k := p.bucket(agent, nil)
	given, out, err := p.rep.Buckets.Refund(p.n.now(), &ratelimit.Request{Tenant: tenant, Agent: agent, Tokens: tokens * token}, nil)
	if err != nil || given == 0 {
		return err
	}
	d := durabilityOf(agent)
	kept := d
	if kept == ratelimit.Reserve {
		kept = ratelimit.Async // a mark protects consumption only
	}
	p.accepted(k, d, kept, amount{refunded: uint64(given)}, out.Wait)
	return nil
}

func (p *process) increment(key string, by int64) error {
	epoch := p.version(crdt.RegisterKey{Space: crdt.SpaceKV, Tenant: tenant, Name: key})
	_, wait, err := p.rep.KV.Increment(p.n.now(), tenant, key, by)
	if err != nil {
		return err
	}
	a := amount{consumed: uint64(max(by, 0)), refunded: uint64(max(-by, 0))}
	if by == 0 {
		a = amount{consumed: 1, refunded: 1} // see bucket.Table.Count
	}
	k := cellKey{crdt.KindCounter, crdt.CounterKey{Tenant: tenant, Name: key, Epoch: epoch}.Encode()}
	p.accepted(k, ratelimit.Sync, ratelimit.Sync, a, wait)
	return nil
}

// wroteRegister notes a write that the replica has just accepted.
func (p *process) wroteRegister(key crdt.RegisterKey, wait commit.Wait) {
	l, name := p.n.w.ledger, key.Encode()
	reg, found, err := p.readRegister(key)
	if errors.Is(err, storage.ErrFailed) {
		p.failed = true
		return
	}
	if err == nil && !found {
		err = errors.New("it is not there")
	}
	if err != nil {
		p.n.w.must(fmt.Errorf("register %q just written: %w", name, err))
	}
	l.regs[name] = append(l.regs[name], reg)
	p.waiting = append(p.waiting, waiter{wait.Flush, func() {
		if l.regsKept[p.n.id] == nil {
			l.regsKept[p.n.id] = make(map[string]crdt.HLC)
		}
		l.regsKept[p.n.id][name] = max(l.regsKept[p.n.id][name], reg.Version)
	}})
}

// begin takes the dirty set, and pushes at once if it may.
func (p *process) begin() {
	p.beganAs(p.rep.Peers.BeginFlush(p.n.now()))
	if p.flush.PushEarly {
		p.pushSome()
	}
}

func (p *process) beganAs(f *replication.Flush) {
	w := p.n.w
	var entries []crdt.Entry
	var upto uint64
	for _, page := range f.Pages {
		entries = append(entries, page.Entries...)
		upto = page.Upto
	}
	w.must(w.ledger.flushed(p.run, entries, upto, p.void))
	p.flush, p.stage = f, begun
	p.atBegin = make(map[cellKey]amount)
	for k, promise := range w.ledger.promises[p.n.id] {
		p.atBegin[k] = promise.accepted
	}
	p.at("begun")
}

// apply makes the batch visible before it is durable.
func (p *process) apply() {
	if p.commit(p.flush.Batch, false) {
		p.stage = applied
		p.at("applied")
	}
}

// sync makes the flush durable.
func (p *process) sync() {
	b := p.flush.Batch
	if p.stage == applied {
		b = storage.NewBatch()
	}
	isIdle := b.Len() == 0 && p.stage == begun && p.store.Err() == nil
	if isIdle || p.commit(b, true) {
		p.stage = synced
		p.at("synced")
	}
}

// commit commits, or ends the flush with the error.
func (p *process) commit(b *storage.Batch, sync bool) bool {
	err := p.store.Commit(b, sync)
	if err == nil {
		return true
	}
	p.n.w.count.faults++
	p.n.w.logf("%s: commit: %v", p.n, err)
	p.failed = errors.Is(err, storage.ErrFailed)
	f := p.flush
	p.flush, p.stage = nil, idle
	p.rep.Peers.EndFlush(f, p.n.now(), err)
	p.requeue()
	return false
}

// requeue repeats the calls that waited for a failed flush, and drops the responses, which were errors.
func (p *process) requeue() {
	p.waiting = nil
	p.again = nil
}

// end answers the waiting clients, and pushes to the peers.
func (p *process) end() {
	f := p.flush
	p.flush, p.stage = nil, idle
	p.rep.Peers.EndFlush(f, p.n.now(), nil)
	for k, a := range p.atBegin {
		promise := p.n.w.ledger.promises[p.n.id][k]
		switch promise.durability {
		case ratelimit.Async:
			promise.kept = a
		case ratelimit.Reserve: // a mark protects consumption only
			promise.kept.refunded = a.refunded
		}
	}
	kept := p.waiting[:0]
	for _, wt := range p.waiting {
		if wt.gen > f.Gen {
			kept = append(kept, wt)
			continue
		}
		wt.told()
	}
	p.waiting = kept
	again := p.again
	p.again = nil
	for _, q := range again {
		if err := p.consume(q); err != nil {
			p.n.w.logf("%s: %v", p.n, err)
		}
	}
	p.at("ended")
	if !f.PushEarly && !p.n.point.crashed() {
		p.flush = f // pushSome looks at its pages
		p.pushSome()
		p.flush = nil
	}
}

// at reports the stage of the flush to the schedule's hook.
func (p *process) at(where string) {
	p.n.w.logf("%s: flush %s", p.n, where)
	if p.n.w.boundary != nil && !p.n.point.crashed() {
		p.n.w.boundary(p, where)
	}
}

// wholeFlush finishes the flush in progress, if any, and makes another.
func (p *process) wholeFlush() {
	for range 2 {
		if p.flush == nil {
			p.begin()
		}
		if p.flush != nil && p.stage != synced {
			p.sync()
		}
		if p.flush == nil || !p.n.alive() {
			return
		}
		p.end()
	}
}

// stop shuts down gracefully, so that the next start charges nothing.
func (p *process) stop() {
	w := p.n.w
	if p.flush != nil {
		if p.stage != synced {
			p.sync()
		}
		if p.flush == nil || p.n.point.crashed() {
			return
		}
		p.end()
	}
	f, err := p.rep.Peers.BeginLastFlush(p.n.now())
	p.beganAs(f)
	clean := err == nil
	p.sync()
	if p.flush == nil || p.n.point.crashed() {
		return
	}
	p.again = nil // nothing is admitted any more
	p.end()
	p.again = nil
	if clean {
		for _, promise := range w.ledger.promises[p.n.id] {
			promise.asked = false
		}
	}
	w.logf("%s stops", p.n)
}

// pushSome pushes the pages of the flush in progress to some peers, some of which miss a page.
func (p *process) pushSome() {
	w := p.n.w
	for _, o := range w.nodes {
		if o == p.n || !o.alive() || w.chance(30) {
			continue
		}
		for _, page := range p.flush.Pages {
			if w.chance(10) || !p.push(o.proc, page) {
				break
			}
		}
	}
}

func (p *process) link() link.End { return link.End{Replica: p.rep.Peers, Now: p.n.now()} }

func (p *process) push(to *process, page *antientropy.Page) bool {
	err := link.Push(p.link(), to.link(), page)
	if err != nil {
		p.n.w.logf("%s refuses a page of %s: %v", to.n, p.n, err)
	}
	return err == nil
}

// pull fetches up to a number of the pages that p lacks from another process; -1 means all.
func (p *process) pull(from *process, pages int) {
	if err := link.Pull(p.link(), from.link(), pages); err != nil {
		p.n.w.logf("%s pulls from %s: %v", p.n, from.n, err)
		link.Acknowledge(from.link(), p.link()) // it may arrive although pages were lost
	}
}

// inlineLimit is an inline policy of the schedules.
func inlineLimit() *ratelimit.Limit {
	l := ratelimit.Policy{Capacity: 500, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(3600)}.Limit()
	return &l
}
