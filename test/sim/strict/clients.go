package strict

import (
	"slices"
	"time"

	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
)

// call is a request whose client waits for the answer.
type call struct {
	at    *machine
	q     hold.Request // without a TTL, it consumes
	began int64
	wall  int64 // of the last decision
	out   replica.HoldOutcome
}

func (w *world) newCall(m *machine, agent string, tokens int64) *call {
	c := &call{at: m, began: w.Now}
	c.q.Request = ratelimit.Request{Tenant: tenant, Agent: agent, Tokens: tokens * ratelimit.Token, Money: tokens}
	if agent == placesAgent {
		c.q.TTL = pick(w, time.Minute, 10*time.Hour)
	}
	c.out.Again = true
	return c
}

func (w *world) request(m *machine) {
	c := w.newCall(m, pick(w, w.agents...), pick[int64](w, 1, 1, 1, 2, 3, 5, 7, size))
	if c.q.Agent == heldAgent {
		c.q.TTL, c.q.OnExpiry = pick(w, time.Second, time.Minute), pick(w, ratelimit.ExpiryEstimate, ratelimit.ExpiryCancel)
	}
	if !w.advance(c) {
		w.calls = append(w.calls, c)
	}
}

// resume continues the calls of a machine.
func (w *world) resume(m *machine) {
	w.calls = slices.DeleteFunc(w.calls, func(c *call) bool { return c.at == m && w.advance(c) })
}

// advance continues a call as package service does, until it has to wait or has a response.
func (w *world) advance(c *call) (answered bool) {
	for m := c.at; ; {
		if !c.out.Wait.Answered() || c.out.Wait.Flush > m.Node.Durable() {
			return false
		}
		if !c.out.Again {
			if c.out.Decision.Allowed {
				w.admit(c)
			}
			return true
		}
		var err error
		now := w.Instant(m)
		c.wall = now.Wall
		if c.q.TTL > 0 {
			c.out, err = m.Holds.Open(now, &c.q)
		} else {
			err = m.Buckets.Consume(now, &c.q.Request, &c.out.Outcome)
		}
		w.Must(err)
	}
}

// endHold settles some hold for at most the held amount, at one machine or at two.
func (w *world) endHold(m *machine) {
	if len(w.holds) == 0 {
		return
	}
	at := w.Rand.IntN(len(w.holds))
	h := w.holds[at]
	s := hold.Settlement{Tenant: tenant, ID: h.id, Used: w.Rand.Int64N(h.held/ratelimit.Token+1) * ratelimit.Token, Final: true}
	if _, _, err := m.Holds.Settle(w.Instant(m), &s); err != nil {
		return // it is unknown there, or has expired
	}
	w.Note(m, "settled hold")
	w.Logf("the hold of node %v has used %d of %d", h.opener, s.Used/ratelimit.Token, h.held/ratelimit.Token)
	w.holds = slices.Delete(w.holds, at, at+1)
	if h.held > 0 {
		w.spent[h.agent][h.period] -= h.held - s.Used
	}
	if o := pick(w, w.Machines...); o.Runs() {
		w.Logf("%v gets that settlement, too", o)
		_, _, _ = o.Holds.Settle(w.Instant(o), &s) // This node may not know the hold yet.
	}
}

// drain consumes all that each node admits without a transfer, before and after the responses in transit arrive.
func (w *world) drain(*machine) {
	w.Logf("clients take all there is")
	w.takeAll()
	if len(w.gathers) == 0 {
		return
	}
	for _, g := range slices.Clone(w.gathers) {
		if g.at.Runs() {
			w.endRound(g)
		}
	}
	w.takeAll()
}

func (w *world) takeAll() {
	for _, m := range w.Machines {
		for _, agent := range w.agents {
			for n := 0; n < 2*size && m.Runs() && w.takeOne(m, agent); {
				n++
			}
		}
	}
}

func (w *world) takeOne(m *machine, agent string) bool {
	c := w.newCall(m, agent, 1)
	for tries := 0; !w.advance(c); tries++ {
		if tries == 20 {
			w.Fail("%v never answers a call of %s", m, agent)
		}
		for _, g := range m.Buckets.Requests.Transfers() {
			m.Buckets.EndTransfer(w.Instant(m), g, nil)
		}
		w.Flush(m)
	}
	return c.out.Decision.Allowed
}
