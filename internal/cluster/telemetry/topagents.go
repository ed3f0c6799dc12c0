package telemetry

import (
	"cmp"
	"hash/maphash"
	"slices"
	"sync"
)

// TopAgents finds the agents that used the most tokens, in bounded memory.
//
// It is the Misra-Gries sketch for weighted items: a full table evicts the half
// with the smaller counts, and an agent that enters later starts with the greatest
// evicted count, which is its possible error. An agent whose share of the tokens
// exceeds 1/capacity is always in the table. A heap that evicts one agent at a time
// would cost more per call than this lookup in a small hash table. A hash spreads
// agents over shards, so that calls rarely contend for one lock. Each agent is in
// one shard only, so the best agents of all shards are the best overall.
//
// Counts never decrease. If an agent is refunded more than it uses, the difference
// is subtracted from its next usage before that is counted.
//
// A nil *TopAgents counts nothing.
type TopAgents struct {
	seed   maphash.Seed
	shards [topShards]topShard
}

const topShards = 16

type topShard struct {
	mu      sync.Mutex
	entries []topEntry // never grows beyond its capacity
	at      map[uint64]int32
	evicted uint64 // greatest count that was evicted
	total   int64  // µtok ever added here, without the refunds that entries still owe
	counts  []uint64
}

// Agent names an agent of a tenant.
type Agent struct{ Tenant, Name string }

// topEntry is one agent of the table. Amounts are µtok.
type topEntry struct {
	hash     uint64
	tenant   int    // length of the tenant in name
	name     []byte // tenant and agent; its memory is reused
	count    uint64 // upper bound of the usage: gain plus the count it entered with
	gain     uint64 // counted for this agent since it entered the table
	other    uint64 // part of gain that was exported as "other"
	exported uint64 // part of gain that was exported under the name of the agent
	refunded uint64 // not yet subtracted
}

// NewTopAgents returns a table that can name n agents, or nil if n < 1.
func NewTopAgents(n int) *TopAgents {
	if n < 1 {
		return nil
	}
	t := &TopAgents{seed: maphash.MakeSeed()}
	for i := range t.shards {
		t.shards[i] = newTopShard(4 * n)
	}
	return t
}

func newTopShard(capacity int) topShard {
	return topShard{entries: make([]topEntry, 0, capacity), at: make(map[uint64]int32, capacity), counts: make([]uint64, 0, capacity)}
}

// Add counts µtok that an agent used; a negative amount is a refund.
func (t *TopAgents) Add(tenant, agent string, amount int64) {
	if t == nil {
		return
	}
	hash := maphash.String(t.seed, agent) + 31*maphash.String(t.seed, tenant)
	s := &t.shards[hash%topShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	s.add(hash, tenant, agent, amount)
}

// add counts for an agent. If two agents have the same 64 bits of hash, the second
// is not ranked.
func (s *topShard) add(hash uint64, tenant, agent string, amount int64) {
	i, ok := s.at[hash]
	switch {
	case ok && s.entries[i].is(tenant, agent):
		s.total += int64(s.entries[i].add(amount))
		return
	case ok || amount < 0:
		s.total += amount
		return
	}
	s.total += amount
	if len(s.entries) == cap(s.entries) {
		s.evict()
	}
	n := len(s.entries)
	s.entries = s.entries[:n+1]
	e := &s.entries[n]
	*e = topEntry{
		hash: hash, tenant: len(tenant), name: append(append(e.name[:0], tenant...), agent...), count: s.evicted + uint64(amount),
		gain: uint64(amount),
	}
	s.at[hash] = int32(n)
}

// add returns by how much the count grew.
func (e *topEntry) add(amount int64) (growth uint64) {
	if amount < 0 {
		e.refunded += uint64(-amount)
		return 0
	}
	offset := min(e.refunded, uint64(amount))
	e.refunded -= offset
	growth = uint64(amount) - offset
	e.count += growth
	e.gain += growth
	return growth
}

func (e *topEntry) is(tenant, agent string) bool {
	return string(e.name[:e.tenant]) == tenant && string(e.name[e.tenant:]) == agent
}

func (e *topEntry) agent() Agent {
	return Agent{string(e.name[:e.tenant]), string(e.name[e.tenant:])}
}

// evict removes the half with the smaller counts.
func (s *topShard) evict() {
	s.counts = s.counts[:0]
	for i := range s.entries {
		s.counts = append(s.counts, s.entries[i].count)
	}
	slices.Sort(s.counts)
	s.evicted = s.counts[(len(s.counts)-1)/2]
	s.deleteFunc(func(e *topEntry) bool { return e.count <= s.evicted })
}

// DeleteFunc removes the agents for which isGone returns true. It holds no lock during those calls.
func (t *TopAgents) DeleteFunc(isGone func(Agent) bool) {
	if t == nil {
		return
	}
	for i := range t.shards {
		s := &t.shards[i]
		gone := make(map[Agent]bool)
		for _, a := range s.agents() {
			if isGone(a) {
				gone[a] = true
			}
		}
		if len(gone) > 0 {
			s.mu.Lock()
			s.deleteFunc(func(e *topEntry) bool { return gone[e.agent()] })
			s.mu.Unlock()
		}
	}
}

func (s *topShard) agents() []Agent {
	s.mu.Lock()
	defer s.mu.Unlock()
	agents := make([]Agent, len(s.entries))
	for i := range s.entries {
		agents[i] = s.entries[i].agent()
	}
	return agents
}

func (s *topShard) deleteFunc(leaves func(*topEntry) bool) {
	kept := 0
	clear(s.at)
	for i := range s.entries {
		if leaves(&s.entries[i]) {
			s.total -= int64(s.entries[i].refunded)
			continue
		}
		s.entries[kept], s.entries[i] = s.entries[i], s.entries[kept] // swapped, so that each entry keeps the memory of its name
		s.at[s.entries[kept].hash] = int32(kept)
		kept++
	}
	s.entries = s.entries[:kept]
}

// RankedAgent is an agent with the µtok that it used at this node.
type RankedAgent struct {
	Agent
	Used uint64
}

// Best lists the n agents that used the most, in descending order.
func (t *TopAgents) Best(n int) []RankedAgent {
	return t.best(n, func(*topEntry) bool { return true })
}

// BestOf is Best among the agents of one tenant.
func (t *TopAgents) BestOf(tenant string, n int) []RankedAgent {
	return t.best(n, func(e *topEntry) bool { return string(e.name[:e.tenant]) == tenant })
}

// best runs every second under the locks that calls take, so only agents that are
// among the best so far cost an allocation.
func (t *TopAgents) best(n int, match func(*topEntry) bool) []RankedAgent {
	if t == nil || n < 1 {
		return nil
	}
	var best []RankedAgent
	for i := range t.shards {
		s := &t.shards[i]
		s.mu.Lock()
		for k := range s.entries {
			if e := &s.entries[k]; (len(best) < n || e.count >= best[n-1].Used) && match(e) {
				best = insertRanked(best, n, RankedAgent{e.agent(), e.count})
			}
		}
		s.mu.Unlock()
	}
	return best
}

// insertRanked adds an agent to the n best if it is one of them.
func insertRanked(best []RankedAgent, n int, a RankedAgent) []RankedAgent {
	at, _ := slices.BinarySearchFunc(best, a, byUsage)
	if at == n {
		return best
	}
	return slices.Insert(best[:min(len(best), n-1)], at, a)
}

// byUsage orders by usage, highest first, then by name, so that the order is stable.
func byUsage(a, b RankedAgent) int {
	return cmp.Or(cmp.Compare(b.Used, a.Used), cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Name, b.Name))
}

// usage returns the µtok counted for each agent of a tenant that is in the table.
func (t *TopAgents) usage(tenant string) map[string]uint64 {
	if t == nil {
		return nil
	}
	agents := map[string]uint64{}
	for i := range t.shards {
		s := &t.shards[i]
		s.mu.Lock()
		for k := range s.entries {
			if a := s.entries[k].agent(); a.Tenant == tenant {
				agents[a.Name] = s.entries[k].gain
			}
		}
		s.mu.Unlock()
	}
	return agents
}
