package episode

import (
	"hash/maphash"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/clawd/crdt"
)

const (
	// Capacity is the number of episodes that a node keeps.
	Capacity = 1 << 15
	// Retention is the longest time for which an episode is kept after its last denial.
	Retention = 7 * 24 * time.Hour
	// Gap is the time without a denial that ends an episode.
	Gap = 15 * time.Minute
)

// CauseExpired is the cause of an episode of reservations that expired and were charged in full.
const CauseExpired = "expired"

// Key says whose denials an episode has.
type Key struct {
	Tenant, Agent string
	// Policy has the limit. The episodes of one policy share a part of the table.
	Policy string
	Limit  string
	Cause  string
	// Deleted is the version of the agent's last deletion before the episode, or 0.
	Deleted crdt.HLC
	Series  Series
}

// Series says where the history of traffic has counted some denials. Its Kind is 0 if that is unknown.
type Series struct {
	Kind byte   `json:"kind"`
	Name string `json:"name,omitempty"`
	Pool string `json:"pool,omitempty"`
}

// Episode is a series of denials.
type Episode struct {
	Key
	First, Last int64 // unix ms
	Count       uint64
	// Tokens (µtok) and Money (10⁻⁹ of the currency) are what the expired reservations were charged.
	Tokens, Money int64

	spans []span // nil while all denials are in one minute, and in files that have none
}

// Table has the episodes of one node.
type Table struct {
	seed     maphash.Seed
	capacity int

	mu      sync.Mutex
	tenants map[string]*tenant
	latest  map[uint64]*entry // the latest episode of each key, by its hash
	size    int
	changes uint64
}

type tenant struct {
	parts map[string]*part // by policy
	size  int
}

// part lists the episodes of one policy, in the order of their last denials.
type part struct {
	tenant         *tenant
	tenantName     string
	policy         string
	oldest, newest *entry
	size           int
	lostUntil      int64 // unix ms: the last denial of the latest episode that was displaced
}

type entry struct {
	Episode
	hash       uint64
	part       *part
	prev, next *entry
}

// NewTable returns an empty table for a number of episodes.
func NewTable(capacity int) *Table {
	return &Table{seed: maphash.MakeSeed(), capacity: capacity, tenants: make(map[string]*tenant), latest: make(map[uint64]*entry)}
}

// Add continues the running episode of a key, or begins a new one. It copies the names that it
// keeps, because they may be part of a reused buffer.
func (t *Table) Add(e *Episode) {
	hash := maphash.Comparable(t.seed, e.Key)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.changes++
	have := t.latest[hash]
	if have == nil || have.Key != e.Key || e.First-have.Last > Gap.Milliseconds() {
		t.begin(e, hash)
		return
	}
	have.addToSpans(e)
	have.Last = max(have.Last, e.Last)
	have.Count += e.Count
	have.Tokens += e.Tokens
	have.Money += e.Money
	have.part.unlink(have)
	have.part.append(have)
}

func (t *Table) begin(e *Episode, hash uint64) {
	p := t.partOf(e.Tenant, e.Policy)
	var added *entry
	if t.size < t.capacity {
		added = new(entry)
	} else {
		loser := t.fullestPart(p)
		added = loser.oldest
		loser.lostUntil = max(loser.lostUntil, added.Last)
		t.remove(added)
	}
	limit := added.Limit // In a flood, the displaced episode has the same limit.
	if limit != e.Limit {
		limit = strings.Clone(e.Limit)
	}
	series := added.Series
	if series != e.Series {
		series = Series{e.Series.Kind, strings.Clone(e.Series.Name), strings.Clone(e.Series.Pool)}
	}
	*added = entry{Episode: *e, hash: hash, part: p}
	added.Series = series
	added.Tenant, added.Policy, added.Agent, added.Limit = p.tenantName, p.policy, strings.Clone(e.Agent), limit
	p.append(added)
	p.size++
	p.tenant.size++
	t.size++
	t.latest[hash] = added
}

func (t *Table) partOf(tenantName, policy string) *part {
	of := t.tenants[tenantName]
	if of == nil {
		of = &tenant{parts: make(map[string]*part)}
		t.tenants[strings.Clone(tenantName)] = of
	}
	p := of.parts[policy]
	if p == nil {
		p = &part{tenant: of, tenantName: strings.Clone(tenantName), policy: strings.Clone(policy)}
		of.parts[p.policy] = p
	}
	return p
}

// fullestPart returns the part that loses an episode for a new one in own. A tenant or a policy that
// has at least an equal share pays for itself, so that a flood needs no search.
func (t *Table) fullestPart(own *part) *part {
	of := own.tenant
	if of.size*len(t.tenants) < t.size {
		for _, other := range t.tenants {
			if other.size > of.size {
				of = other
			}
		}
	}
	if of == own.tenant && own.size > 0 && own.size*len(of.parts) >= of.size {
		return own
	}
	var fullest *part
	for _, p := range of.parts {
		if fullest == nil || p.size > fullest.size {
			fullest = p
		}
	}
	return fullest
}

func (t *Table) remove(e *entry) {
	e.part.unlink(e)
	e.part.size--
	e.part.tenant.size--
	t.size--
	if t.latest[e.hash] == e {
		delete(t.latest, e.hash)
	}
}

func (p *part) append(e *entry) {
	e.prev, e.next = p.newest, nil
	if p.newest != nil {
		p.newest.next = e
	} else {
		p.oldest = e
	}
	p.newest = e
}

func (p *part) unlink(e *entry) {
	if e.prev != nil {
		e.prev.next = e.next
	} else {
		p.oldest = e.next
	}
	if e.next != nil {
		e.next.prev = e.prev
	} else {
		p.newest = e.prev
	}
}

// Agent names an agent.
type Agent struct{ Tenant, Name string }

// QuietAgents returns the agents that have an episode, but none that lasts until a time in unix ms.
func (t *Table) QuietAgents(since int64) (agents []Agent) {
	t.mu.Lock()
	defer t.mu.Unlock()
	isRecent := make(map[Agent]bool)
	for _, e := range t.latest {
		a := Agent{e.Tenant, e.Agent}
		isRecent[a] = isRecent[a] || e.Last >= since
	}
	maps.DeleteFunc(isRecent, func(_ Agent, recent bool) bool { return recent })
	return slices.Collect(maps.Keys(isRecent))
}

// Prune deletes the episodes that have ended before a time in unix ms, and those for which isGone returns true.
func (t *Table) Prune(oldest int64, isGone func(*Episode) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, of := range t.tenants {
		for _, p := range of.parts {
			for e := p.oldest; e != nil; e = e.next { // remove leaves the links of e as they are
				if e.Last < oldest || isGone(&e.Episode) {
					t.remove(e)
					t.changes++
				}
			}
		}
	}
	maps.DeleteFunc(t.tenants, func(_ string, of *tenant) bool {
		maps.DeleteFunc(of.parts, func(_ string, p *part) bool { return p.size == 0 && p.lostUntil < oldest })
		return len(of.parts) == 0
	})
}

// Select returns the episodes of a tenant that ended at or after a time in unix ms. If agent is not
// empty, it returns only those of that agent.
func (t *Table) Select(tenantName, agent string, since int64) (list []Episode) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if of := t.tenants[tenantName]; of != nil {
		for _, p := range of.parts {
			for e := p.newest; e != nil; e = e.prev {
				if e.Last >= since && (agent == "" || e.Agent == agent) {
					list = append(list, e.Episode)
					list[len(list)-1].spans = slices.Clone(e.spans)
				}
			}
		}
	}
	return list
}

// LostUntil returns the time in unix ms up to which episodes of some policies were displaced, or 0.
// Without policies, it considers all.
func (t *Table) LostUntil(tenantName string, policies []string) (until int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if of := t.tenants[tenantName]; of != nil {
		if policies == nil {
			policies = slices.Collect(maps.Keys(of.parts))
		}
		for _, policy := range policies {
			if p := of.parts[policy]; p != nil {
				until = max(until, p.lostUntil)
			}
		}
	}
	return until
}
