package traffic

import (
	"crypto/rand"
	"fmt"
	"strings"
	"sync"
	"time"
)

const (
	// Slot is the shortest time that the history tells apart, and the most that a crash loses.
	Slot = 30 * time.Second
	// SlotsAge is how long the slots are kept, and SumsAge how long the sums of hours are.
	SlotsAge = 48 * time.Hour
	SumsAge  = 30 * 24 * time.Hour

	// maxSeries bounds the named series of a segment. A tenant can take half of what the other tenants
	// have left. Beyond that, each tenant has one series of the kind Other.
	maxSeries = 4096
	// maxInlineSeries bounds a tenant's series of the kind Inline, so that callers which invent names
	// leave room for the policies.
	maxInlineSeries = 256
	// maxUnsaved bounds the segments that wait in memory while the disk accepts no writes.
	maxUnsaved = 6

	slotSeconds = int64(Slot / time.Second)
	hourSeconds = int64(time.Hour / time.Second)
	// A call can be counted a little after its time. Only a time that is further back than this means
	// that the clock was set back.
	lateSeconds = 120
)

// History has the counts of one node. A nil *History counts nothing.
type History struct {
	dir    string
	opened int64 // unix seconds

	mu        sync.Mutex
	running   *segment   // nil until a call is counted in this hour
	ended     []*segment // that are not yet on the disk completely, the oldest first
	lostUntil int64      // unix seconds: the end of the latest segment that could not be saved

	tidied int64 // unix seconds; only Save uses it
}

// New returns the history in a directory, which need not exist yet. now is in unix ms.
func New(dir string, now int64) *History { return &History{dir: dir, opened: now / 1000} }

// segment has the slots of one hour and one process.
type segment struct {
	name  string // of its files, without the extension
	saved int    // bytes of frames; only Save uses it

	frames []byte // of the slots that have ended; only ever appended to
	series []Series
	framed int               // series that frames names
	shares map[string]*share // by tenant
	named  int               // series that are not of the kind Other

	slot     int64    // unix seconds: the start of the running slot
	counts   []Counts // of that slot, by the number of the series
	hasCalls bool
}

// share has the series of a tenant.
type share struct {
	numbers     map[string][]int // by name, which few series have in common
	all, inline int              // that are not of the kind Other
}

// Add counts calls at a time in unix ms. It copies the names that it keeps, because they may be part
// of a reused buffer.
func (h *History) Add(now int64, s *Series, c *Counts) {
	if h == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	slot := slotOf(now)
	if h.running == nil || h.running.slot != slot {
		h.advanceLocked(slot)
		if h.running == nil {
			h.running = newSegment(slot)
		}
	}
	g := h.running
	number, isKnown := g.numberOf(s)
	if !isKnown {
		number = g.numberOfNew(*s)
	}
	g.counts[number].Add(c)
	g.hasCalls = true
}

func slotOf(ms int64) int64 { return ms / 1000 / slotSeconds * slotSeconds }

func newSegment(slot int64) *segment {
	return &segment{
		name: fmt.Sprintf("%d-%s", slot, rand.Text()[:8]), slot: slot, shares: make(map[string]*share),
	}
}

// advanceLocked ends the running slot if another one has begun, and the segment with its hour.
func (h *History) advanceLocked(slot int64) {
	g := h.running
	if g == nil || slot <= g.slot && slot >= g.slot-lateSeconds {
		return
	}
	if slot < g.slot || slot/hourSeconds != g.slot/hourSeconds {
		h.endSegmentLocked()
		return
	}
	g.endSlot()
	g.slot = slot
}

func (h *History) endSegmentLocked() {
	h.running.endSlot()
	h.ended = append(h.ended, h.running)
	h.running = nil
	if len(h.ended) > maxUnsaved {
		h.lostUntil = max(h.lostUntil, h.ended[0].slot+slotSeconds)
		h.ended[0] = nil
		h.ended = h.ended[1:]
	}
}

func (g *segment) endSlot() {
	g.frames = g.appendRunningSlot(g.frames)
	g.framed = len(g.series)
	clear(g.counts)
	g.hasCalls = false
}

func (g *segment) appendRunningSlot(b []byte) []byte {
	if !g.hasCalls {
		return b
	}
	return appendFrame(b, g.slot, g.series[g.framed:], g.counts)
}

// numberOf needs two lookups by a string, which take half as long as one by a Series.
func (g *segment) numberOf(s *Series) (number int, isKnown bool) {
	if of := g.shares[s.Tenant]; of != nil {
		for _, number := range of.numbers[s.Name] {
			if have := &g.series[number]; have.Kind == s.Kind && have.Pool == s.Pool {
				return number, true
			}
		}
	}
	return 0, false
}

// numberOfNew gives a series a number, or returns the number of its tenant's series Other.
func (g *segment) numberOfNew(s Series) int {
	of := g.shares[s.Tenant]
	if of == nil {
		of = &share{numbers: make(map[string][]int)}
		g.shares[strings.Clone(s.Tenant)] = of
	}
	hasShareLeft := of.all < maxSeries-g.named
	hasTooManyInline := s.Kind == Inline && of.inline >= maxInlineSeries
	if !hasShareLeft || hasTooManyInline {
		s = Series{Tenant: s.Tenant, Kind: Other}
		if number, isKnown := g.numberOf(&s); isKnown {
			return number
		}
	}
	if s.Kind != Other {
		g.named++
		of.all++
	}
	if s.Kind == Inline {
		of.inline++
	}
	s.Tenant, s.Name, s.Pool = strings.Clone(s.Tenant), strings.Clone(s.Name), strings.Clone(s.Pool)
	of.numbers[s.Name] = append(of.numbers[s.Name], len(g.series))
	g.series = append(g.series, s)
	g.counts = append(g.counts, Counts{})
	return len(g.series) - 1
}
