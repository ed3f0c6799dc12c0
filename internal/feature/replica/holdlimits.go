package replica

import (
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/core/peerqueue"
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
)

// openHolds counts holds for limits of concurrency. It implements bucket.OpenHolds.
type openHolds struct{ table *hold.Table }

func (o openHolds) Expire(tx commit.Tx) { o.table.Expire(tx.Now.Mono) }

func (o openHolds) Open(tenant, name string, group bool) int {
	if group {
		return o.table.GroupOpen(hold.Owner(tenant, name))
	}
	return o.table.AgentOpen(hold.Owner(tenant, name))
}

func (o openHolds) OpenAt(owner string, group bool, shares *rights.Shares) int {
	counts := func(opener crdt.NodeID) bool {
		return opener == o.table.Node || !shares.HasPlaces(uint64(opener)) && !shares.HasStrays(uint64(opener))
	}
	if group {
		return o.table.GroupOpenedBy(owner, counts)
	}
	return o.table.AgentOpenedBy(owner, counts)
}

// clockRange is the largest difference between the clocks of two nodes for which strict limits hold.
const clockRange = 48 * time.Hour

// OpenStrays counts a stray until this node knows that its hold has ended, or has seen the whole
// lifetime of the hold pass. The hold itself may not have arrived, or may have expired early by the
// clock of this node.
func (o openHolds) OpenStrays(now crdt.Instant, strays []rights.Stray) (open int) {
	for _, stray := range strays {
		id, err := hold.ParseID(stray.Hold)
		ended := err != nil
		for _, p := range o.table.Parts(id) {
			ended, stray.Expires = ended || p.Settled || p.Cancelled, max(stray.Expires, p.Expires)
		}
		lifetime := time.Duration(min(stray.Expires-id.Opened(), hold.MaxTTL.Milliseconds())) * time.Millisecond
		if !ended && now.Mono-stray.Heard < lifetime.Nanoseconds() && now.Wall < stray.Expires+clockRange.Milliseconds() {
			open++
		}
	}
	return open
}

func (o openHolds) Amount(bucket string) int64 { return o.table.HeldIn(bucket) }

func (o openHolds) Calls(bucket string) (calls, unreserved int64) { return o.table.CallsIn(bucket) }

func (o openHolds) Estimates(bucket string) (calls, reserved int64) {
	return o.table.EstimatesIn(bucket)
}

func (o openHolds) Delay(mono int64, tenant, name string, group bool) time.Duration {
	if group {
		return o.table.GroupDelay(mono, hold.Owner(tenant, name))
	}
	return o.table.AgentDelay(mono, hold.Owner(tenant, name))
}

// holdGroups returns the groups in which the holds of an agent count under the present policies.
func (b *Holds) holdGroups(tenant, agent string) (groups []string) {
	c, _ := b.buckets.Policies().Table(tenant).Lookup(agent)
	for _, rule := range c.Plan.Rules {
		switch {
		case rule.Unit != ratelimit.Concurrency:
		case rule.Shadow: // a hold that enforcement would have denied takes no slot
			name := hold.Owner(tenant, bucket.ShadowGroup(rule, agent))
			if int64(b.table.GroupOpen(name))*ratelimit.Token < rule.Size {
				groups = append(groups, name)
			}
		case rule.Scope == ratelimit.ScopeGroup:
			groups = append(groups, hold.Owner(tenant, rule.Group))
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups) // two limits of one policy count the same holds
}

// hasPlaces reports whether an agent has a strict limit of concurrency under the present policies.
func (b *Holds) hasPlaces(tenant, agent string) bool {
	set := b.buckets.Policies()
	if !set.Strict {
		return false
	}
	c, _ := set.Table(tenant).Lookup(agent)
	return slices.ContainsFunc(c.Plan.Rules, bucket.LimitsPlaces)
}

// occupiedPlaces lists the strict limits under which this node has opened holds that are still open.
func (b *Holds) occupiedPlaces(tx commit.Tx) (list []rights.Occupied) {
	at := make(map[uint64]int)
	for h := range b.table.OpenedHere() {
		c, _ := b.buckets.Policies().Table(h.Tenant).Lookup(h.Agent)
		for _, rule := range c.Plan.Rules {
			if !bucket.LimitsPlaces(rule) {
				continue
			}
			seed := b.buckets.PlacesSeed(h.Tenant, h.Agent, rule)
			if _, listed := at[seed]; !listed {
				at[seed] = len(list)
				list = append(list, rights.Occupied{Seed: seed, Size: rule.Size})
			}
			o := &list[at[seed]]
			o.Open += ratelimit.Token
			o.Strays = append(o.Strays, rights.Stray{Seed: seed, Hold: h.ID.String(), Expires: h.View(tx.Now.Mono).Expires})
		}
	}
	return list
}

// Place describes a hold under a strict limit of concurrency.
type Place struct {
	State hold.State
	// Keeper is the other node that must extend the hold, or 0.
	Keeper crdt.NodeID
}

// PlaceOf returns the place of a hold. ok is false if the hold is unknown, or its agent has no strict limit of concurrency.
func (b *Holds) PlaceOf(now crdt.Instant, tenant string, id hold.ID) (p Place, ok bool) {
	if !b.buckets.Policies().Strict {
		return p, false
	}
	tx := b.node.Begin(now)
	defer tx.End()
	h, err := b.findStandIn(tx, tenant, id)
	if err != nil || !b.hasPlaces(h.Tenant, h.Agent) {
		return p, false
	}
	p.State = h.State(now.Mono)
	if b.buckets.Shares().Keeps(uint64(h.Opener)) {
		p.Keeper = h.Opener
	}
	return p, true
}

// ErrPlaceFreed reports that a hold under a strict limit of concurrency cannot be extended any more.
var ErrPlaceFreed = errkind.New(errkind.Gone, "the hold has expired, and another one may have its place: settle it, or open a new one")

// KeepPlace extends a hold of this node for another node that was asked to. The answer may leave after the wait.
func (b *Holds) KeepPlace(now crdt.Instant, q *peerqueue.HoldQuestion) (commit.Wait, error) {
	tx := b.node.Begin(now)
	defer tx.End()
	id, err := hold.ParseID(q.ID)
	if err != nil {
		return commit.Wait{}, ErrPlaceFreed
	}
	h, err := b.findStandIn(tx, q.Tenant, id)
	if err != nil || h.State(now.Mono) != hold.Open {
		return commit.Wait{}, ErrPlaceFreed
	}
	err = b.table.Settle(now, holdRows{b}, h, &hold.Settlement{Tenant: q.Tenant, ID: id, AsHeld: true, TTL: q.TTL}, 0, false)
	return b.node.RequestFlush(), err
}

// Closed reports whether this node knows that a hold was settled or cancelled.
func (b *Holds) Closed(q *peerqueue.HoldQuestion) bool {
	id, err := hold.ParseID(q.ID)
	return err == nil && slices.ContainsFunc(b.Parts(id), func(p hold.Part) bool { return p.Settled || p.Cancelled })
}
