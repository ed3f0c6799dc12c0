package sim

import (
	"errors"
	"fmt"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	nodeclaim "github.com/openclaw/clawd/internal/feature/claim"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
)

// keyed is the agent that consumes and refunds only through calls with an idempotency key, so that its consumption
// equals the sum of its claims.
const keyed = "keyed"

// call is a call with an idempotency key that has no response yet. The same calls are repeated on different nodes,
// sometimes with different contents.
type call struct {
	bill   *bill
	digest nodeclaim.Digest
	tokens []int64 // of each request in it
	atomic bool
	tries  int
	once   *replica.Once // with the lookup of Recall
}

func (w *world) newCall(c *chance) *call {
	i := c.below(w.plan.Calls)
	a := &call{bill: w.billOf(crdt.SpaceOnce, fmt.Sprintf("call%d", i)), tokens: []int64{int64(1 + i)}, digest: nodeclaim.Digest{byte(i)}}
	if i%3 == 1 {
		a.tokens, a.atomic = append(a.tokens, 2), c.permille(500)
	}
	if c.permille(50) {
		a.digest[1] = 1
	}
	return a
}

func (a *call) newOnce(p *process) *replica.Once {
	return &replica.Once{
		Tenant: tenant, Key: a.bill.id, Digest: a.digest,
		Answer: func(outs []bucket.Outcome, _ *bucket.BatchOutcome) []byte {
			return fmt.Appendf(nil, "%s at %s: %v", a.bill.id, p.m.name, outs[0].Decision.Allowed)
		},
	}
}

func (a *call) claimAt(p *process) crdt.RegisterKey {
	return nodeclaim.ForCall(tenant, a.bill.id).Key(p.node)
}

func (w *world) opKeyed(m *machine, _ *Op, c *chance) {
	p := m.proc
	a := w.newCall(c)
	if len(w.ledger.keys)+1 > maxClientKeys || p.inProgress[a.bill] || w.recalled(p, a) {
		return
	}
	if len(a.tokens) == 1 && a.tokens[0]%3 == 0 {
		w.refundOnce(p, a)
		return
	}
	w.consumeOnce(p, a)
}

// recalled checks that a call gets its first response again if this node has received its claim, and that it is executed
// otherwise.
func (w *world) recalled(p *process, a *call) (done bool) {
	first := w.winner(p, a.bill, &p.regs, p.m.wall(w.now))
	a.once = a.newOnce(p)
	answer, found, err := p.rep.Calls.Recall(w.instant(p), a.once)
	reused := errors.Is(err, replica.ErrKeyReused)
	if !reused && w.failed(p, "recall", err) {
		return true
	}
	switch known := first != nil; {
	case known != (found || reused):
		w.fail("X4", "%s is asked for %s: expected known %v, by the claims it was told of, got %v", p.m.name, a.bill.id, known, found || reused)
	case known && reused != (first.digest != a.digest):
		w.fail("X4", "%s is asked for %s with other contents: expected a refusal %v, got %v", p.m.name, a.bill.id, first.digest != a.digest, reused)
	case found && string(answer) != first.what:
		w.fail("X4", "%s is asked for %s again: expected the answer %q, got %q", p.m.name, a.bill.id, first.what, answer)
	case known:
		w.coverage.hit(covCallAgain)
		w.logf("%s: %s is answered again: refused %v", w.ledger.runs[p.run].name, a.bill.id, reused)
	}
	return first != nil || w.broken != nil
}

func (w *world) consumeOnce(p *process, a *call) {
	q := &request{agent: keyed, n: a.tokens[0]}
	k := w.bucketKey(p, q)
	if k < 0 {
		return
	}
	qs, outs := make([]ratelimit.Request, len(a.tokens)), make([]bucket.Outcome, len(a.tokens))
	for i, n := range a.tokens {
		qs[i] = (&request{agent: keyed, n: n}).of()
	}
	w.noteAsked(q, k)
	b, err := p.rep.Calls.Consume(w.instant(p), qs, a.atomic, a.once, outs)
	if w.failed(p, "consume once", err) {
		return
	}
	var taken int64
	for i := range outs {
		if outs[i].Decision.Allowed && !outs[i].Again {
			taken += a.tokens[i] * ratelimit.Token
		}
	}
	if b.Again {
		w.unclear(k)
		w.accept(p, k, change(taken)) // parts of it were charged and refunded
		w.accept(p, k, change(-taken))
		if a.tries++; a.tries > 50 {
			w.fail("I15", "%s, %s: expected an answer after a mark or two, got 50 requests to wait", p.m.name, a.bill.id)
			return
		}
		if p.inProgress == nil {
			p.inProgress = make(map[*bill]bool)
		}
		p.inProgress[a.bill] = true
		p.await(b.Wait, func(w *world, durable bool) {
			delete(p.inProgress, a.bill)
			if durable {
				w.consumeOnce(p, a)
			}
		})
		return
	}
	if a.atomic && !b.Allowed {
		taken = 0
	}
	w.logf("%s: %s takes %d of %s", w.ledger.runs[p.run].name, a.bill.id, taken/ratelimit.Token, keyed)
	if b.Kept != (taken > 0) {
		w.fail("X4", "%s decides %s: expected it kept %v, as it took %d, got %v", p.m.name, a.bill.id, taken > 0, taken, b.Kept)
	} else if b.Kept {
		w.unclear(k)
		w.kept(p, a, k, taken, b.Wait)
	}
}

func (w *world) refundOnce(p *process, a *call) {
	q := &request{agent: keyed, n: a.tokens[0]}
	k := w.bucketKey(p, q)
	if k < 0 {
		return
	}
	r := q.of()
	var given int64
	_, _, err := p.rep.Calls.Refund(w.instant(p), &r, a.once, func(n int64, _ *bucket.Outcome) []byte {
		given = n
		return fmt.Appendf(nil, "%s at %s: %d", a.bill.id, p.m.name, n)
	})
	if w.failed(p, "refund once", err) {
		return
	}
	w.logf("%s: %s gives %d back to %s", w.ledger.runs[p.run].name, a.bill.id, given/ratelimit.Token, keyed)
	w.unclear(k)
	w.kept(p, a, k, -given, commit.Wait{})
}

// kept records that a call took effect. If another node claimed it while this one waited for the disk, it is reversed at
// once.
func (w *world) kept(p *process, a *call, k int, taken int64, wait commit.Wait) {
	name := a.claimAt(p)
	v := w.noted(p, name)
	if v == nil {
		return
	}
	w.coverage.hit(covCall)
	c := v.claim(name)
	var sum int64
	for _, r := range c.rows {
		sum += r.n
		if r.key != w.ledger.keys[k].key {
			w.fail("X4", "%s keeps %s: expected it to take from %s, got %q", p.m.name, a.bill.id, w.keyName(k), r.key)
		}
	}
	if sum != taken || c.digest != a.digest {
		w.fail("X4", "%s keeps %s: expected a claim of %d, got %d", p.m.name, a.bill.id, taken, sum)
		return
	}
	w.claimedBy(p, a.bill, name)
	w.addBill(p, c, true)
	if !c.billed {
		w.addBill(p, c, false)
	}
	if lasts := w.winningNode(p, a.bill, &p.regs); c.billed != (lasts == p.node) && !p.know.lossy {
		w.fail("X4", "%s keeps %s: expected it to stand %v, by the claims it was told of, got %v", p.m.name, a.bill.id, lasts == p.node, c.billed)
	}
	if wait.None() {
		return
	}
	w.mustLast(p, name, wait)
	w.promise(p, k, w.durability(p, &request{agent: keyed}), wait)
	p.await(wait, func(w *world, durable bool) {
		if !durable {
			w.withdraw(p, a)
		}
	})
}

// withdraw reverses a call whose flush was rejected. Its client gets an error.
func (w *world) withdraw(p *process, a *call) {
	name := a.claimAt(p)
	at := w.ledger.regs.key(name.Encode())
	was := w.ledger.regs.value(p.regs, at)
	if err := p.rep.Calls.Withdraw(w.instant(p), a.once); w.failed(p, "withdraw", err) {
		return
	}
	reg, found, err := p.rep.Registers.Get(name.Encode())
	if w.failed(p, "register", err) || !found || reg.Version == was.version {
		return
	}
	w.logf("%s withdraws %s", w.ledger.runs[p.run].name, a.bill.id)
	w.coverage.hit(covWithdrawn)
	if w.noted(p, name) != nil && was.claim(name).billed {
		w.addBill(p, was.claim(name), false)
	}
}
