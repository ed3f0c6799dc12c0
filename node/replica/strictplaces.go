package replica

import (
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/policy"
	"github.com/openclaw/clawd/node/rights"
	"github.com/openclaw/clawd/ratelimit"
)

// A strict limit of concurrency has a bucket without rows, for the places that nodes have transferred; see
// rights.Places. The table of holds knows how many are occupied, so all of this needs the merge lock.

// dividePlaces sets this node's part. A new roster ends the transfers.
func (s *strictCell) dividePlaces(c *cell) {
	var roster uint64
	if s.part, roster = s.shares.Places(c.policy.Rule.Size, s.seed); roster > s.roster {
		s.roster, s.stock = roster, rights.Stock{}
	}
}

// placesKey returns the cell key of a limit of concurrency.
func (t *cellTable) placesKey(tenant, agent string, rule *ratelimit.Rule) []byte {
	key := policy.LimitKey(rule, "", 0)
	if rule.Scope == ratelimit.ScopeGroup {
		return key.Append(appendGroup(nil, tenant, rule.Policy))
	}
	return key.Append(t.appendBucketCellKey(nil, tenant, agent))
}

// countPlaces sets the places that are occupied on this node.
func (lim *limiter) countPlaces(c *cell, s *strictCell) {
	counts := func(opener crdt.NodeID) bool { return opener == lim.opts.Node || !s.shares.HasPlaces(uint64(opener)) }
	open := lim.holds.AgentOpenedBy
	if c.policy.Rule.Scope == ratelimit.ScopeGroup {
		open = lim.holds.GroupOpenedBy
	}
	s.stock.Used = int64(open(placement(c.key()), counts)) * ratelimit.Token
}

// occupiedPlaces lists the strict limits under which this node has opened holds that are still open.
func (lim *limiter) occupiedPlaces() (list []rights.Occupied) {
	at := make(map[uint64]int)
	for h := range lim.holds.OpenedHere() {
		c, _ := lim.policies.Load().Table(h.Tenant).Lookup(h.Agent)
		for _, rule := range c.Plan.Rules {
			if !limitsPlaces(rule) {
				continue
			}
			seed := xxh3.Hash(lim.placesKey(h.Tenant, h.Agent, rule)[1:])
			if _, listed := at[seed]; !listed {
				at[seed] = len(list)
				list = append(list, rights.Occupied{Seed: seed, Size: rule.Size})
			}
			list[at[seed]].Open += ratelimit.Token
		}
	}
	return list
}

// hasPlaces reports whether an agent has a strict limit of concurrency under the present policies.
func (t *cellTable) hasPlaces(tenant, agent string) bool {
	set := t.policies.Load()
	if !set.Strict {
		return false
	}
	c, _ := set.Table(tenant).Lookup(agent)
	return slices.ContainsFunc(c.Plan.Rules, limitsPlaces)
}

func limitsPlaces(rule *ratelimit.Rule) bool {
	return rule.Strict && rule.Unit == ratelimit.Concurrency
}
