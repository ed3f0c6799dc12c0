package replica

import (
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/bucket"
	"github.com/openclaw/clawd/node/commit"
	"github.com/openclaw/clawd/node/hold"
	"github.com/openclaw/clawd/node/rights"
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
	counts := func(opener crdt.NodeID) bool { return opener == o.table.Node || !shares.HasPlaces(uint64(opener)) }
	if group {
		return o.table.GroupOpenedBy(owner, counts)
	}
	return o.table.AgentOpenedBy(owner, counts)
}

func (o openHolds) Amount(bucket string) int64 { return o.table.HeldIn(bucket) }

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
		if rule.Unit == ratelimit.Concurrency && rule.Scope == ratelimit.ScopeGroup {
			groups = append(groups, hold.Owner(tenant, rule.Policy))
		}
	}
	return groups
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
func (b *Holds) occupiedPlaces(commit.Tx) (list []rights.Occupied) {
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
			list[at[seed]].Open += ratelimit.Token
		}
	}
	return list
}
