package billing

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/feature/claim"
	"github.com/openclaw/clawd/rating"
)

// A statement of a whole tenant needs the rows of every agent and day, and reading them from the disk takes most of its time. So
// the first one leaves its lines in memory, about 12 bytes each. Every change of a row marks its agent and day, and the next
// statement reads only from that day on. The cache holds quantities, so a new price needs no change in it.

const (
	cachedDays    = 125                   // covers 90 days from the beginning of their first month
	maxCacheBytes = 64 << 20              // agents beyond it are read from the disk each time
	maxLineBytes  = maxCacheBytes * 7 / 8 // leaves room for the names of new agents
	cacheIdleDays = 7                     // then a statement of another tenant drops the lines
	entryBytes    = 128                   // of an agent or a price version, beside names and lines
	never         = math.MaxUint32
)

// lineCache has the recent lines of tenants that have asked for a statement of all their agents.
type lineCache struct {
	inUse atomic.Bool // spares events the lock until then

	// mu guards these fields, and those of all entries. Its holder calls nothing else: the table of buckets reports changes
	// under a lock of its own.
	mu      sync.Mutex
	tenants map[string]*tenantLines
	bytes   int
}

type tenantLines struct {
	// agents has all agents with usage if they were listed, and none has found the cache full.
	agents             map[string]*agentLines
	listed, overflowed bool

	versions []lineVersion // append-only
	numbers  map[lineVersion]uint64
	bytes    int
	used     uint32 // the day of the last statement
}

// lineVersion is what the lines of one agent and day differ in.
type lineVersion struct {
	model, pattern string
	from           int64
}

type agentLines struct {
	first   uint32 // packed has the lines from this day on
	changed uint32 // the first day with a change since they were read
	reading bool   // a statement is reading the changes
	packed  []byte // day, number of the version and quantities of each line, as varints; never changed in place
}

// changed notes a change of a row, after it can be read or under the lock that a reader needs.
func (c *lineCache) changed(tenant, agent string, day uint32) {
	if !c.inUse.Load() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := c.tenants[tenant]; t != nil {
		if a := c.agentLocked(t, agent); a != nil {
			a.changed = min(a.changed, day)
		}
	}
}

// merged is changed for a row of another node.
func (c *lineCache) merged(key string) {
	if !c.inUse.Load() {
		return
	}
	if k, err := crdt.ParseUsageKey(key); err == nil && claim.IsDayMeter(k.Meter) {
		c.changed(k.Tenant, k.Agent, k.Day)
	}
}

// agentLocked returns the entry of an agent, or nil if there is no room for one.
func (c *lineCache) agentLocked(t *tenantLines, agent string) *agentLines {
	a := t.agents[agent]
	switch {
	case a != nil:
	case c.growLocked(t, entryBytes+len(agent), maxCacheBytes):
		a = &agentLines{first: never}
		t.agents[strings.Clone(agent)] = a
	default:
		t.overflowed = true
	}
	return a
}

// growLocked takes memory for a tenant, unless the cache would then have more than the given size.
func (c *lineCache) growLocked(t *tenantLines, bytes, most int) bool {
	if c.bytes+bytes > most {
		return false
	}
	c.bytes, t.bytes = c.bytes+bytes, t.bytes+bytes
	return true
}

// tenant returns the entry of a tenant. From now on, it learns of all changes.
func (c *lineCache) tenant(name string, today uint32) *tenantLines {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.tenants[name]
	if t == nil {
		if c.tenants == nil {
			c.tenants = make(map[string]*tenantLines)
		}
		t = &tenantLines{agents: make(map[string]*agentLines), numbers: make(map[lineVersion]uint64)}
		c.tenants[strings.Clone(name)] = t
		c.inUse.Store(true)
	}
	if t.used != today {
		t.used = today
		for other, lines := range c.tenants {
			if lines.used+cacheIdleDays < today {
				c.bytes -= lines.bytes
				delete(c.tenants, other)
			}
		}
	}
	return t
}

// EachAgent calls fn with every agent of a tenant that has usage, in the order of their names, until fn returns an error.
// It lists the agents in pages, so that such an error also ends the listing.
func (b *Ledger) EachAgent(now crdt.Instant, tenant string, fn func(agent string) error) (err error) {
	c := &b.lines
	t := c.tenant(tenant, rating.DayOf(now.Wall))
	agents, listed := c.sortedAgents(t)
	for after := ""; ; after = agents[len(agents)-1] {
		if !listed {
			if agents, err = b.UsageAgents(tenant, after, agentsPerRead); err != nil {
				return err
			}
			c.addAgents(tenant, t, agents)
		}
		for _, agent := range agents {
			if err := fn(agent); err != nil {
				return err
			}
		}
		if listed || len(agents) < agentsPerRead {
			return nil
		}
	}
}

const agentsPerRead = 1000

// HasMoreAgents reports whether more than n agents of a tenant have usage. Usually, only the first call reads the disk.
func (b *Ledger) HasMoreAgents(now crdt.Instant, tenant string, n int) (bool, error) {
	c := &b.lines
	t := c.tenant(tenant, rating.DayOf(now.Wall))
	c.mu.Lock()
	known, knowsAll := len(t.agents), t.listed && !t.overflowed
	c.mu.Unlock()
	if known > n || knowsAll {
		return known > n, nil
	}
	agents, err := b.UsageAgents(tenant, "", n+1)
	for _, agent := range agents {
		c.changed(tenant, agent, never)
	}
	return len(agents) > n, err
}

// addAgents takes the next page of a listing that began with the first agent.
func (c *lineCache) addAgents(tenant string, t *tenantLines, page []string) {
	for _, agent := range page {
		c.changed(tenant, agent, never)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	t.listed = t.listed || len(page) < agentsPerRead
}

// sortedAgents returns the agents of a tenant, if the cache has all of them.
func (c *lineCache) sortedAgents(t *tenantLines) (agents []string, listed bool) {
	c.mu.Lock()
	listed = t.listed && !t.overflowed
	if listed {
		agents = slices.AppendSeq(make([]string, 0, len(t.agents)), maps.Keys(t.agents))
	}
	c.mu.Unlock()
	slices.Sort(agents)
	return agents, listed
}

// readCached is readLines through the cache.
func (b *Ledger) readCached(r *lineReader, now crdt.Instant, tenant, agent string, from, to uint32) error {
	c, today := &b.lines, rating.DayOf(now.Wall)
	if from+cachedDays < today {
		return b.readLines(r, tenant, agent, from, to)
	}
	t := c.tenant(tenant, today)
	c.mu.Lock()
	a := c.agentLocked(t, agent)
	if a == nil || a.reading {
		c.mu.Unlock()
		return b.readLines(r, tenant, agent, from, to)
	}
	first, unread := max(a.first, today-min(today, cachedDays)), a.changed
	if from < first {
		first, unread = from, from
	}
	unread, a.changed, a.reading = max(unread, first), never, unread != never
	packed, versions := a.packed, t.versions
	c.mu.Unlock()

	r.lines = unpack(r.lines, packed, versions, first, unread)
	if unread != never {
		err := b.readLines(r, tenant, agent, unread, never)
		c.keep(tenant, t, a, first, r.lines, err == nil)
		if err != nil {
			return err
		}
	}
	r.lines = slices.DeleteFunc(r.lines, func(l rating.Line) bool { return l.Day < from || l.Day > to })
	return nil
}

// keep stores the lines that were read for an agent. If they are not complete or do not fit, the next statement reads all again.
func (c *lineCache) keep(tenant string, t *tenantLines, a *agentLines, first uint32, lines []rating.Line, complete bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	a.reading = false
	if c.tenants[tenant] != t {
		return
	}
	c.growLocked(t, -len(a.packed), math.MaxInt)
	a.first, a.packed = never, nil
	var packed []byte
	for i := 0; complete && i < len(lines); i++ {
		l := &lines[i]
		v := lineVersion{l.Model, l.Pattern, l.From}
		number, known := t.numbers[v]
		if !known {
			if !c.growLocked(t, entryBytes+len(v.model)+len(v.pattern), maxLineBytes) {
				return
			}
			v.model, v.pattern, number = strings.Clone(v.model), strings.Clone(v.pattern), uint64(len(t.versions))
			t.numbers[v], t.versions = number, append(t.versions, v)
		}
		packed = binary.AppendUvarint(binary.AppendUvarint(packed, uint64(l.Day)), number)
		for _, n := range l.Usage.Quantities() {
			packed = binary.AppendUvarint(packed, n)
		}
	}
	if complete && c.growLocked(t, len(packed), maxLineBytes) {
		a.first, a.packed = first, slices.Clone(packed)
	}
}

// unpack appends the packed lines of the days from one up to, but not including, another.
func unpack(lines []rating.Line, packed []byte, versions []lineVersion, from, until uint32) []rating.Line {
	next := func() uint64 {
		n, size := binary.Uvarint(packed)
		packed = packed[size:]
		return n
	}
	for len(packed) > 0 {
		day, v := uint32(next()), &versions[next()]
		q := rating.Quantities{next(), next(), next(), next(), next()}
		if day >= from && day < until {
			lines = append(lines, rating.Line{Day: day, Model: v.model, Pattern: v.pattern, From: v.from, Usage: q.Usage()})
		}
	}
	return lines
}
