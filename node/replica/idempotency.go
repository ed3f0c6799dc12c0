package replica

import (
	"errors"

	"github.com/openclaw/clawd/node/claim"
	"github.com/openclaw/clawd/node/hold"
)

// idempotentCalls executes a call with an idempotency key once, and answers its repetitions.
type idempotentCalls struct {
	*claimBook
	holdBook *holdBook
}

// ErrKeyReused reports that the idempotency key belongs to another call.
var ErrKeyReused = errors.New("the idempotency key was used for another request")

// Once makes a call with an idempotency key take effect once in the cluster.
type Once struct {
	Tenant string
	Key    string
	Digest claim.Digest
	// Answer returns the answer for repetitions of a consume call, of up to claim.MaxAnswer bytes. It is called when the
	// call takes effect.
	Answer func([]Outcome, *BatchOutcome) []byte
}

// Recall returns the answer to an earlier call with the same key, at any node.
func (ic *idempotentCalls) Recall(now Instant, tenant, key string, digest claim.Digest) (answer []byte, found bool, err error) {
	ic.merge.Lock()
	defer ic.merge.Unlock()
	all, _, err := claimsOf(ic.claimBook, claim.ForCall(tenant, key), claim.DecodeCall)
	claims := claim.Unexpired(now.Wall, all)
	if err != nil || len(claims) == 0 {
		return nil, false, err
	}
	// The caller of a losing claim may have seen its answer. All nodes agree only on that of the winner.
	first := claim.Winner(claims, ic.members.former.has)
	if first.Digest != digest {
		return nil, false, ErrKeyReused
	}
	ic.counters.onceReplayed.Add(1)
	return first.Answer, true, nil
}

// ConsumeOnce is ConsumeBatch for a call with a key. The consumption and the claim enter one flush. A call of which nothing
// was allowed leaves no claim; kept reports that there is one.
func (ic *idempotentCalls) ConsumeOnce(now Instant, qs []Request, atomic bool, once *Once, outs []Outcome) (b BatchOutcome, bad int, kept bool, err error) {
	ic.flushGate.RLock()
	defer ic.flushGate.RUnlock()
	var taken []Effect
	b, bad, err = ic.buckets.consumeBatch(now, qs, atomic, &taken, outs)
	if err != nil || b.Again { // some requests may have been decided before another one failed or had to wait
		undo := ic.buckets.applyAll(now, taken, false)
		if undo == nil {
			undo = ic.buckets.coverAgain(now, taken)
		}
		if undo != nil {
			err = undo
		}
		return b, bad, false, err
	}
	if len(taken) == 0 {
		return b, bad, false, nil
	}
	return b, bad, true, ic.keep(now, once, &claim.Call{Effects: taken, Answer: once.Answer(outs, &b)})
}

// RefundOnce is Refund for a call with a key. render returns the answer to remember.
func (ic *idempotentCalls) RefundOnce(now Instant, q *Request, once *Once, render func(given int64, out *Outcome) []byte) (given int64, out Outcome, err error) {
	ic.flushGate.RLock()
	defer ic.flushGate.RUnlock()
	var back []Effect
	if given, out, err = ic.buckets.refund(now, q, &back); err != nil {
		return given, out, err
	}
	return given, out, ic.keep(now, once, &claim.Call{Effects: back, Answer: render(given, &out)})
}

// OpenHoldOnce is OpenHold for a call with a key: if nodes open several holds for one key, one of them stays. render returns
// the answer to remember; kept reports that it is remembered.
func (ic *idempotentCalls) OpenHoldOnce(now Instant, q *hold.Request, once *Once, render func(*HoldOutcome) []byte) (out HoldOutcome, kept bool, err error) {
	ic.flushGate.RLock()
	defer ic.flushGate.RUnlock()
	if out, err = ic.holdBook.OpenHold(now, q); err != nil || out.Again || !out.Decision.Allowed {
		return out, false, err
	}
	if err := ic.keep(now, once, &claim.Call{Hold: out.Hold.ID, Answer: render(&out)}); err != nil {
		_, _, undo := ic.holdBook.CancelHold(now, q.Tenant, out.Hold.ID)
		return out, false, errors.Join(err, undo)
	}
	return out, true, nil
}

// Keep remembers the answer of a call whose effects may be repeated without harm. The answer may leave once wait is
// durable.
func (ic *idempotentCalls) Keep(now Instant, once *Once, answer []byte) (wait uint64, err error) {
	if err := ic.keep(now, once, &claim.Call{Answer: answer}); err != nil {
		return 0, err
	}
	return ic.flushes.generation(), nil
}

// keep writes the claim of a call. The claim of another node may have arrived during the decision; if that one wins, the
// effects are reversed at once.
func (ic *idempotentCalls) keep(now Instant, once *Once, c *claim.Call) error {
	ic.merge.Lock()
	defer ic.merge.Unlock()
	id := claim.ForCall(once.Tenant, once.Key)
	c.Header, c.Digest = claim.Header{Node: ic.self, At: ic.clock.Now(now.Wall), Applied: true}, once.Digest
	if err := ic.writeCall(now, id, c); err != nil {
		return err
	}
	ic.counters.onceKept.Add(1)
	return ic.resolveCall(now, id)
}

// Withdraw reverses ConsumeOnce, including the claim: its flush failed, and the caller gets an error.
func (ic *idempotentCalls) Withdraw(now Instant, once *Once) error {
	ic.merge.Lock()
	defer ic.merge.Unlock()
	id := claim.ForCall(once.Tenant, once.Key)
	claims, _, err := claimsOf(ic.claimBook, id, claim.DecodeCall)
	if err != nil {
		return err
	}
	own, _ := claim.Own(ic.self, now.Wall, claims, ic.members.former.has)
	if own == nil {
		return nil
	}
	if own.Applied {
		if err := ic.applyCall(now, id, own, false); err != nil {
			return err
		}
	}
	return ic.writeClaim(now, id, nil, claim.Detail{}, now.Wall) // expired, so that no node reads it
}

// resolveCall applies or reverses the effects of the own call, according to whether its claim wins.
func (ic *idempotentCalls) resolveCall(now Instant, id claim.ID) error {
	claims, _, err := claimsOf(ic.claimBook, id, claim.DecodeCall)
	if err != nil {
		return err
	}
	own, wins := claim.Own(ic.self, now.Wall, claims, ic.members.former.has)
	if own == nil || own.Applied == wins {
		return nil
	}
	own.Applied = wins
	if err := ic.applyCall(now, id, own, wins); err != nil {
		return err
	}
	ic.counters.onceCorrected.Add(1)
	return ic.writeCall(now, id, own)
}

// applyCall applies the effects of a call, or reverses them. A hold that was cancelled cannot be opened again.
func (ic *idempotentCalls) applyCall(now Instant, id claim.ID, c *claim.Call, apply bool) error {
	if err := ic.buckets.applyAll(now, c.Effects, apply); err != nil || apply {
		return err
	}
	h := ic.buckets.holds.Get(now, id.Tenant, c.Hold)
	if h == nil || h.State(now.Mono) != hold.Open || h.Used() != (hold.Amount{}) {
		return nil // it is in use, or has ended
	}
	if err := ic.buckets.holds.Cancel(now, holdRows{ic.buckets}, h); err != nil {
		ic.store.Fail(err) // the claim states that nothing of the call counts
	}
	return nil
}

func (ic *idempotentCalls) writeCall(now Instant, id claim.ID, c *claim.Call) error {
	return ic.writeClaim(now, id, c.Encode(), claim.Detail{}, c.At.WallMS()+claim.CallLife.Milliseconds())
}
