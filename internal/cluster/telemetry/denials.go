package telemetry

import (
	"cmp"
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// Denials keeps the last denial of each recently denied agent, so that it can be
// explained afterwards, and the inline limit of a caller that a stored policy
// overrides. Its size is bounded: a full shard evicts by the clock algorithm
// (second chance). It covers this process only.
type Denials struct {
	seed   maphash.Seed
	shards [denialShards]denialShard
}

// A shard is small enough for a linear search. A map costs more when most denials evict an entry.
const (
	denialShards   = 64
	denialCapacity = 64 // agents of one shard
)

type denialShard struct {
	mu         sync.Mutex
	hashes     []uint32 // of the agents in entries
	entries    []Denial
	referenced []bool // used again since the hand passed
	hand       int
}

// Denial is the last denial of an agent. Amounts are µtok, and those of Calls and
// Money are in the units of package ratelimit.
type Denial struct {
	Agent      Agent
	Count      uint64 // denials since the agent entered the table, or was deleted
	Wall, Mono int64  // as in replica.Instant
	// Deleted is the last deletion of the agent before the denial, or 0.
	Deleted crdt.HLC

	Tokens, Calls, Money     int64 // requested
	ModelCalls               int64
	Classes                  ratelimit.Classes
	Model, Provider, Session string // as the call named them

	Cause      ratelimit.Cause
	Detail     string         // what the caller was told, if anything
	Remaining  int64          // in the smallest amounts of Unit
	Unit       ratelimit.Unit // of the limit that denied
	RetryAfter time.Duration
	Policy     string
	Pool       string          // that had no room
	Inline     ratelimit.Limit // that came with the call and denied it; capacity 0 = a policy denied

	IgnoredLimits uint64          // calls whose inline limit was not applied
	IgnoredLimit  ratelimit.Limit // of the last of them
}

func newDenials() *Denials {
	return &Denials{seed: maphash.MakeSeed()}
}

// Add records x as the last denial of its agent. It copies the names in the request,
// which may be part of a reused buffer.
func (d *Denials) Add(x Denial) {
	s, hash := d.shard(x.Agent)
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.entry(x.Agent, hash)
	x.Agent = old.Agent
	x.Model = keep(old.Model, x.Model)
	x.Provider = keep(old.Provider, x.Provider)
	x.Session = keep(old.Session, x.Session)
	x.Inline.Name = keep(old.Inline.Name, x.Inline.Name)
	x.Count = old.Count + 1
	if x.Deleted != old.Deleted {
		x.Count = 1
	}
	x.IgnoredLimits = old.IgnoredLimits
	x.IgnoredLimit = old.IgnoredLimit
	*old = x
}

// keep returns a copy of next. A repeated denial reuses the old copy, and allocates nothing.
func keep(old, next string) string {
	if old == next {
		return old
	}
	return strings.Clone(next)
}

// AddIgnoredLimit records an inline limit that was not applied.
func (d *Denials) AddIgnoredLimit(a Agent, limit *ratelimit.Limit) {
	s, hash := d.shard(a)
	s.mu.Lock()
	defer s.mu.Unlock()
	x := s.entry(a, hash)
	name := keep(x.IgnoredLimit.Name, limit.Name)
	x.IgnoredLimits++
	x.IgnoredLimit = *limit
	x.IgnoredLimit.Name = name
}

func (s *denialShard) find(a Agent, hash uint32) (index int, known bool) {
	for i, other := range s.hashes {
		if other == hash && s.entries[i].Agent == a {
			return i, true
		}
	}
	return 0, false
}

// entry finds or creates the entry of an agent.
func (s *denialShard) entry(a Agent, hash uint32) *Denial {
	i, known := s.find(a, hash)
	if !known {
		a = Agent{strings.Clone(a.Tenant), strings.Clone(a.Name)}
		i = s.allocate()
		s.hashes[i] = hash
		s.entries[i] = Denial{Agent: a}
	}
	s.referenced[i] = known
	return &s.entries[i]
}

// allocate returns the index of a new entry or of an evicted one.
func (s *denialShard) allocate() int {
	if len(s.entries) < denialCapacity {
		s.hashes = append(s.hashes, 0)
		s.entries = append(s.entries, Denial{})
		s.referenced = append(s.referenced, false)
		return len(s.entries) - 1
	}
	for s.referenced[s.hand] {
		s.referenced[s.hand] = false
		s.hand = (s.hand + 1) % len(s.entries)
	}
	i := s.hand
	s.hand = (s.hand + 1) % len(s.entries)
	return i
}

// Last returns the entry of an agent. Its Count is 0 if no call was denied.
func (d *Denials) Last(a Agent) (Denial, bool) {
	s, hash := d.shard(a)
	s.mu.Lock()
	defer s.mu.Unlock()
	i, ok := s.find(a, hash)
	if !ok {
		return Denial{}, false
	}
	return s.entries[i], true
}

// DeleteFunc removes the entries for which isGone returns true. It holds no lock during those calls.
func (d *Denials) DeleteFunc(isGone func(*Denial) bool) {
	for i := range d.shards {
		s := &d.shards[i]
		s.mu.Lock()
		seen := slices.Clone(s.entries)
		s.mu.Unlock()
		for k := range seen {
			if isGone(&seen[k]) {
				d.remove(&seen[k])
			}
		}
	}
}

// remove deletes an entry, unless its agent was denied again.
func (d *Denials) remove(seen *Denial) {
	s, hash := d.shard(seen.Agent)
	s.mu.Lock()
	defer s.mu.Unlock()
	if i, known := s.find(seen.Agent, hash); known && s.entries[i].Mono == seen.Mono {
		s.hashes, s.entries, s.referenced = slices.Delete(s.hashes, i, i+1), slices.Delete(s.entries, i, i+1), slices.Delete(s.referenced, i, i+1)
	}
}

func (d *Denials) shard(a Agent) (s *denialShard, hash uint32) {
	sum := maphash.Comparable(d.seed, a)
	return &d.shards[sum%denialShards], uint32(sum >> 32)
}

// Most lists up to n agents of a tenant with the most denials, in descending order.
func (d *Denials) Most(tenant string, n int) []Denial {
	var all []Denial
	for i := range d.shards {
		s := &d.shards[i]
		s.mu.Lock()
		for _, x := range s.entries {
			if x.Agent.Tenant == tenant && x.Count > 0 {
				all = append(all, x)
			}
		}
		s.mu.Unlock()
	}
	slices.SortFunc(all, func(a, b Denial) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Agent.Name, b.Agent.Name))
	})
	return all[:min(n, len(all))]
}
