package sim

import (
	"errors"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
)

// holders is the number of agents that consume only through holds, so that their consumption equals the booked amounts.
const holders = 2

// held is the ledger's record of a hold: every state of each node's part.
type held struct {
	id      hold.ID
	agent   string
	keys    []int // the buckets that were charged
	tokens  int64
	cancels bool
	issuer  crdt.NodeID
	day     int64 // for a limited agent: the day on which it was opened, unix ms
	parts   []heldPart
}

// heldPart has the successive states of one node's part. Its number is its index in knowledge.parts.
type heldPart struct {
	node   crdt.NodeID
	number int
	states []hold.Part
}

// holdLedger has all holds, and which registers contain which states of their parts.
type holdLedger struct {
	list     []*held
	byID     map[hold.ID]*held
	of       []*held             // by number of the part
	segments map[int][]partState // by register
}

type partState struct{ number, place int }

// part returns a node's part of a hold, and creates it if necessary.
func (l *holdLedger) part(h *held, n crdt.NodeID) *heldPart {
	for i := range h.parts {
		if h.parts[i].node == n {
			return &h.parts[i]
		}
	}
	h.parts = append(h.parts, heldPart{node: n, number: len(l.of)})
	l.of = append(l.of, h)
	return &h.parts[len(h.parts)-1]
}

func (l *holdLedger) byNumber(number int) *heldPart {
	h := l.of[number]
	for i := range h.parts {
		if h.parts[i].number == number {
			return &h.parts[i]
		}
	}
	return nil
}

// joined is the expected state of a hold on a node that knows certain parts.
type joined struct {
	known              bool // by its issuer's part
	settled, cancelled bool
	used, applied      int64
	expires            int64
}

func (h *held) joined(k *knowledge) (j joined) {
	for i := range h.parts {
		p := &h.parts[i]
		at := k.part(p.number)
		if at == 0 {
			continue
		}
		s := &p.states[at-1]
		j.known = j.known || p.node == h.issuer
		j.settled, j.cancelled = j.settled || s.Settled, j.cancelled || s.Cancelled
		j.used, j.expires = max(j.used, s.Used.Tokens), max(j.expires, s.Expires)
		j.applied += s.Booked.Tokens
	}
	return j
}

// weight returns the target charge of the hold in a state.
func (h *held) weight(j *joined, s hold.State) int64 {
	if s == hold.Settled || s == hold.Cancelled || s == hold.Expired && h.cancels {
		return j.used
	}
	return max(h.tokens, j.used)
}

// state returns the state of the hold at a time.
func (j *joined) state(wall int64) hold.State {
	switch {
	case j.settled:
		return hold.Settled
	case j.cancelled:
		return hold.Cancelled
	case wall >= j.expires:
		return hold.Expired
	}
	return hold.Open
}

// part returns the known state of a part, from 1; 0 = none.
func (k *knowledge) part(number int) int {
	if number >= len(k.parts) {
		return 0
	}
	return int(k.parts[number])
}

// learnPart records a state, unless a later one is known.
func (k *knowledge) learnPart(p *heldPart, place int) {
	for p.number >= len(k.parts) {
		k.parts = append(k.parts, 0)
	}
	have := int(k.parts[p.number])
	if have > 0 && !p.states[place-1].After(&p.states[have-1]) {
		return
	}
	k.parts[p.number] = uint16(place)
}

// opHold holds tokens.
func (w *world) opHold(m *machine, _ *Op, c *chance) {
	if len(w.holds.list) < maxHeld {
		q := &request{agent: holderName(c.below(holders)), n: 1 + int64(c.below(w.plan.bite()))}
		ttl := time.Duration(1+c.below(60)) * time.Second
		w.hold(m.proc, q, ttl, pickFrom(c, "", ratelimit.ExpiryCancel, ratelimit.ExpiryEstimate))
	}
}

// maxHeld bounds the holds of a schedule.
const maxHeld = 40

func pickFrom[T any](c *chance, of ...T) T { return of[c.below(len(of))] }

func holderName(i int) string { return [...]string{"holder0", "holder1"}[i] }

func (w *world) hold(p *process, q *request, ttl time.Duration, onExpiry string) {
	k := w.bucketKey(p, q)
	if k < 0 {
		return
	}
	w.noteAsked(q, k)
	open := w.openHolds(p, q.agent)
	out, err := p.rep.Holds.Open(w.instant(p), &hold.Request{Request: q.of(), TTL: ttl, OnExpiry: onExpiry})
	if w.failed(p, "reserve", err) {
		return
	}
	tooMany := out.Decision.Cause == ratelimit.CauseMaxHolds
	most := w.plan.Default.MaxHolds
	atLimit := most > 0 && int64(open) >= most
	countIsExact := w.jumped == 0 && !p.know.lossy && !w.anyOnEdge(p)
	if countIsExact && tooMany != atLimit {
		w.fail("X8", "%s is asked for a hold of %s, which has %d open: expected too many %v, got %v", p.m.name, q.agent, open, !tooMany, tooMany)
		return
	}
	run := w.ledger.runs[p.run].name
	switch {
	case tooMany:
		w.coverage.hit(covTooManyHolds)
		w.logf("%s: hold %d of %s: too many", run, q.n, q.agent)
	case !out.Again && out.Decision.Allowed:
		w.logf("%s: hold %d of %s for %v: hold%d", run, q.n, q.agent, ttl, len(w.holds.list))
		w.coverage.hit(covHold)
		w.accept(p, k, amount{consumed: uint64(q.n * ratelimit.Token)})
		w.checkAdmission(p, q, k)
		h := &held{
			id: out.Hold.ID, agent: q.agent, keys: []int{k}, tokens: q.n * ratelimit.Token, cancels: onExpiry == ratelimit.ExpiryCancel, issuer: p.node,
		}
		w.holds.add(h)
		w.followHold(p, h, h.tokens)
		w.promise(p, k, w.durability(p, q), out.Wait)
		w.holdMustLast(p, h, out.Wait)
	case out.Again:
		w.logf("%s: hold %d of %s has to wait for a mark", run, q.n, q.agent)
		if q.tries++; q.tries > 50 {
			w.fail("I15", "%s, hold %d of %s: expected an answer after a mark or two, got 50 requests to wait", run, q.n, q.agent)
			return
		}
		p.await(out.Wait, func(w *world, durable bool) {
			if durable {
				w.hold(p, q, ttl, onExpiry)
			}
		})
	default:
		w.logf("%s: hold %d of %s: denied", run, q.n, q.agent)
		w.coverage.hit(covDenied)
		w.checkDenial(p, q, k, &out.Outcome)
	}
}

func (l *holdLedger) add(h *held) {
	if l.byID == nil {
		l.byID, l.segments = make(map[hold.ID]*held), make(map[int][]partState)
	}
	l.list = append(l.list, h)
	l.byID[h.id] = h
}

// holdNumber returns the number of a hold in traces.
func (w *world) holdNumber(h *held) int {
	for i, o := range w.holds.list {
		if o == h {
			return i
		}
	}
	return -1
}

// openHolds counts the holds of an agent that a process must consider open.
func (w *world) openHolds(p *process, agent string) (n int) {
	for _, h := range w.holds.list {
		if h.agent != agent {
			continue
		}
		if j := h.joined(&p.know); j.expires > 0 && j.state(p.m.wall(w.now)) == hold.Open {
			n++
		}
	}
	return n
}

// opSettle reports partial or final usage of a hold, or extends it, at any node.
func (w *world) opSettle(m *machine, _ *Op, c *chance) {
	if h := w.someHold(c); h != nil {
		s := hold.Settlement{Tenant: tenant, ID: h.id, Used: int64(c.below(12)) * ratelimit.Token, Final: c.permille(600)}
		if !s.Final && c.permille(300) {
			s.TTL = time.Duration(1+c.below(60)) * time.Second
		}
		w.settleHold(m.proc, h, &s)
	}
}

// someHold picks a random hold, usually a recent one.
func (w *world) someHold(c *chance) *held {
	n := len(w.holds.list)
	if n == 0 {
		return nil
	}
	return w.holds.list[n-1-c.below(min(n, 1+c.below(n)))]
}

func (w *world) settleHold(p *process, h *held, s *hold.Settlement) {
	j := h.joined(&p.know)
	out, wait, err := p.rep.Holds.Settle(w.instant(p), s)
	p.request(wait)
	w.logf("%s: hold%d settled with %d, final %v%s", w.ledger.runs[p.run].name, w.holdNumber(h), s.Used/ratelimit.Token, s.Final, errText(err))
	now := p.m.wall(w.now)
	state := j.state(now)
	var want error
	switch late := now - j.expires - w.times.Late.Milliseconds(); {
	case !j.known:
		want = errkind.NotFound
	case state == hold.Settled && s.Final && s.Used == j.used:
	case state == hold.Settled, state == hold.Cancelled:
		want = hold.ErrClosed
	case late >= 0:
		want = hold.ErrExpired
	case s.Used < j.used:
		want = hold.ErrUsed
	}
	if !w.holdAnswer(p, h, &j, err, want) {
		return
	}
	w.coverage.hit(covHoldSettled)
	if p.node != h.issuer {
		w.coverage.hit(covHoldSettledElsewhere)
	}
	again := state == hold.Settled
	if out.Again != again && w.sure(p, &j) {
		w.fail("X2", "%s settles hold%d: expected again %v, got %v", p.m.name, w.holdNumber(h), again, out.Again)
	}
	if !out.Again {
		w.followHold(p, h, w.changed(p, h, func(n *joined) {
			n.used = max(n.used, s.Used)
			n.settled = n.settled || s.Final
			if s.TTL > 0 {
				n.expires = max(n.expires, now+s.TTL.Milliseconds())
			}
		}))
	}
	w.holdMustLast(p, h, wait)
}

// opCancelHold cancels a hold.
func (w *world) opCancelHold(m *machine, _ *Op, c *chance) {
	h := w.someHold(c)
	if h == nil {
		return
	}
	p := m.proc
	j := h.joined(&p.know)
	_, wait, err := p.rep.Holds.Cancel(w.instant(p), tenant, h.id)
	w.logf("%s: hold%d cancelled%s", w.ledger.runs[p.run].name, w.holdNumber(h), errText(err))
	now := p.m.wall(w.now)
	state := j.state(now)
	var want error
	switch {
	case !j.known:
		want = errkind.NotFound
	case state == hold.Cancelled:
	case state == hold.Settled:
		want = hold.ErrClosed
	case now >= j.expires+w.times.Late.Milliseconds():
		want = hold.ErrExpired
	}
	if !w.holdAnswer(p, h, &j, err, want) {
		return
	}
	w.coverage.hit(covHoldCancelled)
	if state != hold.Cancelled {
		w.followHold(p, h, w.changed(p, h, func(n *joined) { n.cancelled = true }))
	}
	w.holdMustLast(p, h, wait)
}

// holdAnswer checks that a call about a hold is rejected if and only if it must be. A node may have forgotten a hold
// that ended long ago.
func (w *world) holdAnswer(p *process, h *held, j *joined, err, want error) (changed bool) {
	if err != nil && !errors.Is(err, errkind.NotFound) && !errors.Is(err, hold.ErrClosed) && !errors.Is(err, hold.ErrExpired) && !errors.Is(err, hold.ErrUsed) {
		w.failed(p, "settle", err)
		return false
	}
	forgotten := errors.Is(err, errkind.NotFound) && w.mayForget(p, j)
	if !errors.Is(err, want) && !forgotten && w.sure(p, j) {
		w.fail("X2", "%s is asked about hold%d: expected the answer %v, got %v", p.m.name, w.holdNumber(h), want, err)
	}
	if err != nil {
		w.coverage.hit(covHoldRefused)
	}
	return err == nil
}

// mayForget reports whether a process may have forgotten a hold, by its own clock or by that of its donor. A hold that
// the donor had forgotten does not return.
func (w *world) mayForget(p *process, j *joined) bool {
	t := w.times
	return p.m.wall(w.now)+p.m.lost >= j.expires+t.Late.Milliseconds()
}

// edge reports whether a wall clock is so close to an instant that the monotonic clock may be on the other side.
func (w *world) edge(p *process, at int64) bool {
	d := p.m.wall(w.now) - at
	return p.m.clock.DriftPPM != 0 && d >= -2 && d <= 2
}

// onEdge applies edge to the expiry of a hold, and to those of an agent's holds.
func (w *world) onEdge(p *process, j *joined) bool {
	return w.edge(p, j.expires) || w.edge(p, j.expires+w.times.Late.Milliseconds())
}

// sure reports whether a process must see a hold as the ledger does.
func (w *world) sure(p *process, j *joined) bool {
	return !w.onEdge(p, j) && w.jumped == 0 && !p.know.lossy && !w.doubled
}

func (w *world) anyOnEdge(p *process) bool {
	for _, h := range w.holds.list {
		if j := h.joined(&p.know); w.onEdge(p, &j) {
			return true
		}
	}
	return false
}

// changed returns the target charge after a change minus the booked amount, as a process sees them.
func (w *world) changed(p *process, h *held, change func(*joined)) int64 {
	j := h.joined(&p.know)
	change(&j)
	return h.weight(&j, j.state(p.m.wall(w.now))) - j.applied
}

// followHold records the newest state of a process's own part, and checks that the change of its booked amount equals
// diff.
func (w *world) followHold(p *process, h *held, diff int64) {
	own := ownPart(p, h)
	if own == nil || w.broken != nil {
		w.fail("X2", "%s changes hold%d: expected a part of its own, got none", p.m.name, w.holdNumber(h))
		return
	}
	part := w.holds.part(h, p.node)
	var before int64
	if at := p.know.part(part.number); at > 0 {
		before = part.states[at-1].Booked.Tokens
	}
	j := h.joined(&p.know)
	if got := own.Booked.Tokens - before; got != diff && w.sure(p, &j) {
		w.fail("X2", "%s changes hold%d of %d µtok: expected its rows to change by %d, got %d", p.m.name, w.holdNumber(h), h.tokens, diff, got)
		return
	}
	if len(part.states) > 0 { // opening the hold has charged the tokens as a consume call does
		w.noteHoldCharge(p, h, own.Booked.Tokens-before)
	} else if p.node != h.issuer {
		w.noteHoldCharge(p, h, own.Booked.Tokens-before)
	}
	part.states = append(part.states, *own)
	p.know.learnPart(part, len(part.states))
	p.touchPart(part.number)
}

// noteHoldCharge records a change of the amount that a hold charges to its buckets.
func (w *world) noteHoldCharge(p *process, h *held, diff int64) {
	if diff != 0 && h.day > 0 && h.day != p.day {
		w.coverage.hit(covEarlierPeriod)
	}
	for _, k := range h.keys {
		w.unclear(k)
		if diff != 0 {
			w.accept(p, k, change(diff))
		}
	}
}

func (p *process) touchPart(number int) {
	if p.touched == nil {
		p.touched = make(map[int]bool)
	}
	p.touched[number] = true
}

func ownPart(p *process, h *held) *hold.Part {
	parts := p.rep.Holds.Parts(h.id)
	for i := range parts {
		if parts[i].Node == p.node {
			return &parts[i]
		}
	}
	return nil
}

// holdMustLast records that an acknowledged change to a hold must survive a crash once a flush is durable.
func (w *world) holdMustLast(p *process, h *held, wait commit.Wait) {
	if wait.None() || w.broken != nil {
		return
	}
	part := w.holds.part(h, p.node)
	at := p.know.part(part.number)
	if at == 0 {
		return
	}
	p.await(wait, func(_ *world, durable bool) {
		if durable {
			p.holdFloor = append(p.holdFloor, partState{part.number, at})
		}
	})
}

// tickHolds follows the effects of time: a node corrects a hold whose rows differ from its target charge.
func (w *world) tickHolds(p *process) {
	for _, h := range w.holds.list {
		j := h.joined(&p.know)
		if !j.known || !w.owed(p, h, &j) {
			continue
		}
		own := ownPart(p, h)
		if own == nil {
			continue
		}
		part := w.holds.part(h, p.node)
		at := p.know.part(part.number)
		if at > 0 && *own == part.states[at-1] {
			continue
		}
		w.coverage.hit(covHoldPutRight)
		w.logf("%s puts hold%d right", w.ledger.runs[p.run].name, w.holdNumber(h))
		w.followHold(p, h, w.changed(p, h, func(*joined) {}))
	}
}

// owed reports whether the rows may differ from the target charge, allowing for a small clock error.
func (w *world) owed(p *process, h *held, j *joined) bool {
	switch s := j.state(p.m.wall(w.now)); {
	case s == hold.Settled, s == hold.Cancelled:
		return j.applied != h.weight(j, s)
	case j.applied != h.weight(j, hold.Open):
		return true
	default:
		sure := s == hold.Open && w.jumped == 0 && !w.edge(p, j.expires)
		return !sure && j.applied != h.weight(j, hold.Expired)
	}
}

// holdTimes returns the durations for holds, scaled like all others. The clock skew that replicas assume is correct,
// except for clock steps.
func (p *Plan) holdTimes() hold.Times {
	return hold.Times{Late: p.Idle / 4, Skew: max(p.Idle, p.apart()), Cut: 10 * p.Idle}
}

// apart returns the largest difference between two clocks, until a minute after the faults.
func (p *Plan) apart() (most time.Duration) {
	for _, now := range []int64{0, p.end() + 60_000} {
		for _, a := range p.Clocks {
			for _, b := range p.Clocks {
				most = max(most, time.Duration(a.wall(now)-b.wall(now))*time.Millisecond)
			}
		}
	}
	return most
}

// keepTicking runs the periodic work for holds often enough to forget them in time, and pushes the result.
func (w *world) keepTicking(p *process) {
	if !w.plan.Holds || w.settling {
		return
	}
	w.after(3_000, p, func(w *world, p *process) {
		w.tick(p)
		if len(p.touched) > 0 {
			w.promptFlush(p)
		}
		w.keepTicking(p)
	})
}
