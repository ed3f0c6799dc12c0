package replica

import (
	"fmt"
	"slices"

	"github.com/openclaw/clawd/node/hold"
	"github.com/openclaw/clawd/rating"
)

// holdBook opens and ends holds, and replicates their parts in registers.
type holdBook struct {
	*registerStore
	buckets *limiter
	members *replication
}

// holdRows books the amounts of holds in the buckets of this node. It implements hold.Rows.
type holdRows struct{ buckets *limiter }

func (h holdRows) Book(now Instant, bucket string, diff int64) error {
	return h.buckets.bookBucket(now, bucket, diff)
}

func (h holdRows) Deleted(bucket string) bool {
	return h.buckets.bucketDeleted(bucket)
}

func (h holdRows) Fail(err error) { h.buckets.store.Fail(err) }

// SettleOutcome is the result of a settlement.
type SettleOutcome struct {
	Hold  hold.View
	Again bool // the same settlement was made before; nothing changed
	Usage UsageOutcome
}

// SettleHold corrects what a hold took to what was used, and bills the usage in the same flush. Any node can do that, and
// repeat it. The answer may leave once wait is durable; a caller that waits for it calls RequestFlush.
func (r *Replica) SettleHold(now Instant, s *hold.Settlement) (out SettleOutcome, wait uint64, err error) {
	event, prepared, err := r.usageOfHold(now, s)
	if err != nil {
		return out, 0, err
	}
	r.merge.Lock()
	defer r.merge.Unlock()
	h, err := r.findHold(now, s.Tenant, s.ID)
	if err != nil {
		return out, 0, err
	}
	if out.Again, err = r.holds.CheckSettle(now, h, s); err != nil {
		return out, 0, err
	}
	if s.Usage != nil {
		if out.Usage, wait, err = r.recordUsageLocked(now, s.Tenant, &event, &prepared); err != nil {
			return out, 0, err
		}
	}
	if !out.Again {
		if err := r.holds.Settle(now, holdRows{&r.limiter}, h, s, out.Usage.Charge.Total, out.Usage.Priced); err != nil {
			if s.Usage != nil {
				r.store.Fail(err) // the usage is billed and the hold is not settled
			}
			return out, 0, err
		}
		if err := r.keepCharge(now, s, h, event.EventID, &out.Usage); err != nil {
			r.store.Fail(err) // a correction would not find the budgets
			return out, 0, err
		}
	}
	out.Hold = h.View(now.Mono)
	if h.Durable {
		wait = r.nextFlush.Load()
	}
	return out, wait, nil
}

// usageOfHold returns the usage event of a settlement, and what must be read for it before the merge lock is taken.
func (r *Replica) usageOfHold(now Instant, s *hold.Settlement) (e rating.Event, p preparedEvent, err error) {
	if s.Usage == nil {
		return e, p, nil
	}
	h, err := r.Hold(now, s.Tenant, s.ID)
	if err != nil {
		return e, p, err
	}
	e = *s.Usage
	e.Agent = h.Agent
	if e.EventID == "" {
		e.EventID = s.ID.String()
	}
	p, err = r.prepareEvent(now, s.Tenant, &e)
	return e, p, err
}

// CancelHold ends a hold and returns what was not reported as used.
func (b *holdBook) CancelHold(now Instant, tenant string, id hold.ID) (v hold.View, wait uint64, err error) {
	b.merge.Lock()
	defer b.merge.Unlock()
	h, err := b.findHold(now, tenant, id)
	if err != nil {
		return v, 0, err
	}
	if err := b.buckets.holds.Cancel(now, holdRows{b.buckets}, h); err != nil {
		return v, 0, err
	}
	if h.Durable {
		wait = b.flushes.generation()
	}
	return h.View(now.Mono), wait, nil
}

// findHold returns a hold or ErrNotFound. Called with the merge lock held.
func (b *holdBook) findHold(now Instant, tenant string, id hold.ID) (*hold.Hold, error) {
	if h := b.buckets.holds.Get(now, tenant, id); h != nil {
		return h, nil
	}
	return nil, fmt.Errorf("hold %s: %w", id, ErrNotFound)
}

// Hold returns a hold.
func (b *holdBook) Hold(now Instant, tenant string, id hold.ID) (hold.View, error) {
	b.merge.Lock()
	defer b.merge.Unlock()
	h, err := b.findHold(now, tenant, id)
	if err != nil {
		return hold.View{}, err
	}
	return h.View(now.Mono), nil
}

// Holds returns up to limit open holds of an agent, in the order of their IDs, after the given one. more reports that
// there are others.
func (b *holdBook) Holds(now Instant, tenant, agent string, after hold.ID, limit int) (list []hold.View, more bool) {
	b.merge.Lock()
	defer b.merge.Unlock()
	list = b.buckets.holds.OfAgent(now, tenant, agent, after)
	return list[:min(len(list), limit)], len(list) > limit
}

// CountHolds returns the number of an agent's open holds.
func (b *holdBook) CountHolds(now Instant, tenant, agent string) int {
	b.merge.Lock()
	defer b.merge.Unlock()
	b.buckets.holds.Expire(now.Mono)
	return b.buckets.holds.AgentOpen(agentName(tenant, agent))
}

// addHoldUsage adds the usage of holds to what the rows of the same agents say. It makes one amount of both: of two
// amounts, the greater would be counted before the other is subtracted.
func (f *Flush) addHoldUsage() {
	if len(f.holdUsage) == 0 {
		return
	}
	for i := range f.captures {
		k := &f.captures[i]
		k.spent = slices.DeleteFunc(k.spent, func(s Spent) bool {
			usage, held := f.holdUsage[s.Owner]
			if held {
				f.holdUsage[s.Owner] = usage + s.Amount
			}
			return held
		})
	}
	k := &f.captures[0]
	for owner, usage := range f.holdUsage {
		k.spent = append(k.spent, Spent{owner, usage})
	}
	f.holdUsage = nil
}
