package hold

import (
	"math"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// A call can outlast its hold, for example in a long outage. The estimate of the expired hold then
// counts as used, and the real usage must replace that estimate even after the hold is forgotten.
//
// Suppose that a hold of 100 tokens expires at 12:00, and its call reports 60 at 12:30. If the
// node only charged the 60, the limits would count 160. So the table remembers expired holds apart
// from the others, and ReturnCharge refunds the 100 when the caller charges the 60.

// maxLapsed bounds the expired holds that a table remembers for that purpose.
const maxLapsed = 10_000

// keepLapsed remembers a hold while its state is Expired: its time is over, and no node has settled
// or cancelled it. It skips a hold while the opener's statement about it, its part, is missing,
// because the amount for which the hold counts is then unknown. If the list is full, an arbitrary
// hold makes room, and its estimate stays charged.
func (t *Table) keepLapsed(mono int64, h *Hold) {
	if h.State(mono) != Expired || h.part(h.Opener) == nil {
		delete(t.lapsed, h.ID)
		return
	}
	if t.lapsed[h.ID] == nil && len(t.lapsed) >= maxLapsed {
		for other := range t.lapsed { // any of them
			delete(t.lapsed, other)
			break
		}
	}
	t.lapsed[h.ID] = h
}

// ReturnCharge refunds what a cancelled or expired hold still takes from its buckets, and lists
// the changes. It does not record that in the hold, so the caller must not repeat the call. It
// leaves out the buckets of recorded, for which the caller has a record; see expiredcredit.go.
func (t *Table) ReturnCharge(now crdt.Instant, rows Rows, s *Settlement, recorded []Cost) (effects []ratelimit.Effect, err error) {
	h := t.Get(now, s.Tenant, s.ID)
	if h == nil {
		h = t.lapsed[s.ID]
	}
	if h == nil || h.Tenant != s.Tenant || h.Agent != s.Agent {
		return nil, nil
	}
	delete(t.lapsed, s.ID)
	// At the latest possible time, every hold has expired. The target charge is then what the hold
	// counts for in the end: the reported usage if it was cancelled or cancels on expiry, and
	// otherwise at least the held amount.
	diff := Amount{}.minus(h.targetCharge(math.MaxInt64))
	if !s.States(ratelimit.Money) {
		diff.Money = 0
	}
	if !s.States(ratelimit.Tokens) {
		diff = Amount{Money: diff.Money}
	}
	h.eachBucket(diff, func(key string, n int64) {
		isRecorded := slices.ContainsFunc(recorded, func(c Cost) bool { return string(c.Bucket) == key })
		if n != 0 && !isRecorded && err == nil {
			effects = append(effects, ratelimit.Effect{Bucket: key, Tokens: n})
			err = rows.Book(now, key, n, h.since(), h.ID.Opened())
		}
	})
	return effects, err
}
