package replica

import (
	"math"
	"slices"

	"github.com/openclaw/clawd/ratelimit"
)

// BatchOutcome answers several requests at once.
type BatchOutcome struct {
	Allowed bool
	Binding int // index of the request that denied an atomic batch, -1 = none
	Wait    uint64
	Again   bool
}

// ConsumeBatch decides several requests. Not atomic, each is its own; atomic,
// all are allowed or nothing is taken. Requests are checked before anything is
// taken; an error names the first bad one by its index.
func (lim *limiter) ConsumeBatch(now Instant, qs []Request, atomic bool, outs []Outcome) (BatchOutcome, int, error) {
	return lim.consumeBatch(now, qs, atomic, nil, outs)
}

// consumeBatch is ConsumeBatch, and appends to effects, if not nil, what it took of each bucket.
func (lim *limiter) consumeBatch(now Instant, qs []Request, atomic bool, effects *[]Effect, outs []Outcome) (BatchOutcome, int, error) {
	if bad, err := lim.admitBatch(now, qs); err != nil {
		return BatchOutcome{}, bad, err
	}
	if atomic {
		return lim.consumeAtomic(now, qs, effects, outs)
	}
	b := BatchOutcome{Allowed: true, Binding: -1}
	least := lim.policies.Load().MinCapacity
	for i := range qs {
		if q := &qs[i]; q.Inline.Capacity == 0 && q.Tokens <= least && q.Money|q.Holds|q.Classes.Input|q.Classes.Output == 0 && q.Calls <= ratelimit.Token {
			continue // fits whichever policy it is
		}
		if err := lim.checkCapacity(now, &qs[i]); err != nil {
			return BatchOutcome{}, i, err
		}
	}
	for i := range qs {
		if effects != nil && len(qs) > 1 { // the caller would undo the other requests, and a pool takes nothing back
			forbidPoolWaits(&qs[i])
		}
		if err := lim.consume(now, &qs[i], admitted, effects, &outs[i]); err != nil {
			return b, i, err
		}
		b.Wait = joinWaits(b.Wait, outs[i].Wait)
		b.Again = b.Again || outs[i].Again
		b.Allowed = b.Allowed && outs[i].Decision.Allowed
	}
	return b, -1, nil
}

// checkCapacity returns an error if some limit never allows as much as q asks for.
func (lim *limiter) checkCapacity(now Instant, q *Request) error {
	var space [usualDebits]debit
	l, debits, err := lim.lockLimits(space[:0], now, q, admitted)
	if err != nil {
		return err
	}
	defer l.unlock()
	for i := range debits {
		if err := lim.checkLocked(&debits[i], now, q); err != nil {
			return err
		}
	}
	return nil
}

// batch is an atomic batch in progress: what it takes of each bucket, summed over its requests, and which part of that
// each request takes.
type batch struct {
	qs     []Request
	debits []debit
	at     map[*cell]int // index of a bucket's debit
	shares []share
	of     []int // index of the first share of each request
	locked []*shard
}

// share is a request's part of a debit.
type share struct {
	debit  int
	amount int64
}

func (b *batch) unlock() {
	for _, sh := range b.locked {
		sh.mu.Unlock()
	}
}

// sharesOf are those of the i-th request.
func (b *batch) sharesOf(i int) []share {
	if i+1 < len(b.of) {
		return b.shares[b.of[i]:b.of[i+1]]
	}
	return b.shares[b.of[i]:]
}

// add adds a debit of the i-th request.
func (b *batch) add(i int, d debit) {
	at, seen := b.at[d.c]
	if !seen || d.c == nil {
		at = len(b.debits)
		b.at[d.c] = at
		d.first = i
		b.debits = append(b.debits, d)
	} else if b.debits[at].amount += d.amount; b.debits[at].amount < 0 {
		b.debits[at].amount = math.MaxInt64
	}
	b.debits[at].unclassified = b.debits[at].unclassified || d.unclassified
	b.shares = append(b.shares, share{at, d.amount})
}

func (lim *limiter) consumeAtomic(now Instant, qs []Request, effects *[]Effect, outs []Outcome) (BatchOutcome, int, error) {
	if i, err := lim.denyStopped(now, qs, outs); err != nil {
		return BatchOutcome{}, i, err
	} else if i >= 0 {
		return BatchOutcome{Binding: i}, -1, nil
	}
	b := &batch{qs: qs, at: make(map[*cell]int, len(qs)), of: make([]int, 0, len(qs))}
	defer b.unlock()
	if i, err := lim.gather(b, now); err != nil {
		return BatchOutcome{}, i, err
	}
	for i := range b.debits {
		if err := lim.checkLocked(&b.debits[i], now, &qs[b.debits[i].first]); err != nil {
			return BatchOutcome{}, b.debits[i].first, err
		}
	}
	var out Outcome
	var call *Request // keeps what the batch waits for
	if len(qs) > 0 {
		call = &qs[0]
	}
	denier := lim.takeAll(b.debits, now, call, &out)
	result := BatchOutcome{Allowed: denier == nil, Binding: -1, Wait: out.Wait, Again: out.Again}
	if out.Again {
		return result, -1, nil
	}
	if denier != nil {
		result.Binding = denier.first
	} else if effects != nil && len(qs) > 0 {
		*effects = appendTaken(*effects, b.debits, &qs[0])
	}
	for i := range qs {
		outs[i] = Outcome{}
		lim.answerOf(b, i, now, denier, &outs[i].Decision)
	}
	return result, -1, nil
}

// answerOf fills in the decision about one request. If the batch was denied, no request is allowed, and those that would pass
// alone have no RetryAfter.
func (lim *limiter) answerOf(b *batch, i int, now Instant, denier *debit, out *ratelimit.Decision) {
	var space [usualDebits]debit
	debits := space[:0]
	for _, s := range b.sharesOf(i) {
		d := b.debits[s.debit]
		d.amount = s.amount
		debits = append(debits, d)
	}
	lim.answer(debits, now, &b.qs[i], denierOf(debits), out)
	out.Allowed = denier == nil
}

// gather locks the shards that a batch needs, first those of agents and then those of groups, both in ascending order, and sums
// what its requests take. An error is about the request of the returned index.
func (lim *limiter) gather(b *batch, now Instant) (bad int, err error) {
	keys := make([]string, len(b.qs))
	hashes := make([]uint64, len(b.qs))
	at := make([]int, len(b.qs))
	for i := range b.qs {
		key := lim.bucketOf(nil, &b.qs[i])
		keys[i] = string(key)
		_, hashes[i] = lim.locateOwner(key[:ownerLen(&b.qs[i])])
		at[i] = lim.shardIndex(hashes[i])
	}
	lim.lockShards(b, slices.Clone(at))
	own := make([]*cell, len(b.qs))
	var groups []int
	for i := range b.qs {
		if own[i], err = lim.bucketLocked(&lim.shards[at[i]], hashes[i], []byte(keys[i]), now, &b.qs[i], admitted); err != nil {
			return i, err
		}
		groups = lim.groupsOf(b.qs[i].Tenant, own[i].policy.Plan, groups)
	}
	lim.lockShards(b, groups)
	var space [usualDebits]debit
	for i := range b.qs {
		b.of = append(b.of, len(b.shares))
		debits, err := lim.appendDebits(space[:0], &lim.shards[at[i]], hashes[i], own[i], now, &b.qs[i], admitted)
		if err != nil {
			return i, err
		}
		for _, d := range debits {
			b.add(i, d)
		}
	}
	return -1, nil
}

func (lim *limiter) lockShards(b *batch, numbers []int) {
	slices.Sort(numbers)
	for _, n := range slices.Compact(numbers) {
		lim.shards[n].mu.Lock()
		b.locked = append(b.locked, &lim.shards[n])
	}
}
