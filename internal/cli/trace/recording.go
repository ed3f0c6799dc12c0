package trace

import (
	"cmp"
	"slices"
	"time"

	"github.com/openclaw/clawd/internal/cli/tabular"
)

// Recording is recorded requests, by time.
type Recording struct {
	Name string
	// Agents are the names that Request.Agent refers to. A recording without agents has one, "".
	Agents   []string
	Requests []Request
	// Relative is set if the times are since an unknown instant, not since 1970.
	Relative bool
	// Totals is set if each element has the requests of one second, at an unknown time within it.
	Totals bool
	Input  Input
}

// Request is one request or, in a recording of totals, those of an agent in one second.
type Request struct {
	At     int64 // nanoseconds
	Tokens int64 // of one request
	Money  int64 // of one request, in 10⁻⁹ of a currency unit
	Agent  int32
	Count  int32
}

// Input describes how a file was read.
type Input struct {
	Format  string           `json:"format"`
	Columns []Column         `json:"columns"`
	Rows    int              `json:"rows"`
	Skipped int              `json:"skipped"`
	Reasons []tabular.Reason `json:"skipped_because,omitempty"`

	HasTokens bool `json:"-"`
	HasMoney  bool `json:"-"`
	Unpriced  int  `json:"-"` // rows whose money is not a number: they count as 0
}

// Column is what a property of the requests was read from.
type Column struct {
	Name string `json:"name"` // time, agent, tokens or money
	From string `json:"from"`
}

// Start and End return the times of the first and the last request.
func (r *Recording) Start() time.Time { return time.Unix(0, r.Requests[0].At).UTC() }

// End is the time of the last request.
func (r *Recording) End() time.Time { return time.Unix(0, r.Requests[len(r.Requests)-1].At).UTC() }

// Count is the number of requests.
func (r *Recording) Count() (n int64) {
	for i := range r.Requests {
		n += int64(r.Requests[i].Count)
	}
	return n
}

func (r *Recording) sort() {
	byTime := func(a, b Request) int { return cmp.Compare(a.At, b.At) }
	if !slices.IsSortedFunc(r.Requests, byTime) {
		slices.SortStableFunc(r.Requests, byTime)
	}
}

// agents numbers names in the order of their first appearance.
type agents struct {
	index map[string]int32
	names []string
}

func (a *agents) of(name string) int32 {
	i, ok := a.index[name]
	if !ok {
		if a.index == nil {
			a.index = make(map[string]int32)
		}
		i = int32(len(a.names))
		name = string([]byte(name)) // the field refers to the whole row
		a.index[name] = i
		a.names = append(a.names, name)
	}
	return i
}

// list collects requests in blocks, because growing a slice would need up to three times its
// memory.
type list struct {
	blocks [][]Request
	n      int
}

const block = 1 << 14

func (l *list) add(q Request) {
	if l.n%block == 0 {
		l.blocks = append(l.blocks, make([]Request, 0, block))
	}
	last := &l.blocks[len(l.blocks)-1]
	*last = append(*last, q)
	l.n++
}

// all empties the list.
func (l *list) all() []Request {
	all := make([]Request, 0, l.n)
	for i, b := range l.blocks {
		all = append(all, b...)
		l.blocks[i] = nil
	}
	return all
}
