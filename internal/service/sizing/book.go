package sizing

// Kind identifies calls that are forecast together.
type Kind struct{ Tenant, Agent, Model string }

// Source reports which calls a forecast is based on.
type Source string

// The sources, best first.
const (
	FromAgent  Source = "agent"      // calls of this agent and model
	FromTenant Source = "tenant"     // calls of all agents of the tenant and this model
	FromBound  Source = "max_tokens" // no history: the limit of the call
)

// Forecast is the length that 95 % of answers do not exceed.
type Forecast struct {
	Tokens   int64
	Source   Source
	Longest  int64   // of the recent answers, also if they are too few for a forecast
	Seen     uint64  // answers observed
	Coverage float64 // fraction of them within their forecast
}

// Book holds the records of the most recently used kinds.
type Book struct {
	limit int // kinds
	index map[Kind]int32
	// entries form a ring in order of last use; entries[0] is its anchor.
	entries []entry
}

type entry struct {
	record
	kind       Kind
	prev, next int32
}

// NewBook returns a book for at most the given number of kinds.
func NewBook(limit int) *Book {
	return &Book{limit: max(limit, 2), index: make(map[Kind]int32), entries: make([]entry, 1)}
}

// Len returns the number of kinds.
func (b *Book) Len() int { return len(b.index) }

// Forecast returns the expected size of the answer to a call that may return at most limit
// tokens.
func (b *Book) Forecast(k Kind, limit int64) Forecast {
	var longest int64
	for _, try := range []struct {
		kind   Kind
		source Source
	}{{k, FromAgent}, {Kind{Tenant: k.Tenant, Model: k.Model}, FromTenant}} {
		n, ok := b.index[try.kind]
		if !ok {
			continue
		}
		b.use(n)
		r := &b.entries[n].record
		longest = max(longest, int64(r.longest))
		if r.seen >= Trusted {
			coverage := float64(r.covered) / float64(r.seen)
			return Forecast{Tokens: min(r.forecast(), limit), Source: try.source, Longest: longest, Seen: r.seen, Coverage: coverage}
		}
	}
	return Forecast{Tokens: limit, Source: FromBound, Longest: longest}
}

// Observe records the size of an answer and the forecast that was made for it.
func (b *Book) Observe(k Kind, tokens, forecast int64) {
	b.entry(Kind{Tenant: k.Tenant, Model: k.Model}).observe(tokens, tokens <= forecast)
	b.entry(k).observe(tokens, tokens <= forecast)
}

// entry finds or creates the entry of a kind and marks it as used. A new entry may replace the
// least recently used one.
func (b *Book) entry(k Kind) *entry {
	n, ok := b.index[k]
	if !ok {
		n = int32(len(b.entries))
		if len(b.index) < b.limit {
			b.entries = append(b.entries, entry{prev: n, next: n})
		} else {
			n = b.entries[0].prev
			delete(b.index, b.entries[n].kind)
			b.entries[n].record = record{}
		}
		b.index[k] = n
		b.entries[n].kind = k
	}
	b.use(n)
	return &b.entries[n]
}

// use moves an entry to the front of the ring.
func (b *Book) use(n int32) {
	e := &b.entries[n]
	b.entries[e.prev].next, b.entries[e.next].prev = e.next, e.prev
	first := b.entries[0].next
	e.prev, e.next = 0, first
	b.entries[first].prev, b.entries[0].next = n, n
}
