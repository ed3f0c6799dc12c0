package traffic

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

const (
	// MaxSteps bounds the steps of a query. Two days have 2,880 minutes.
	MaxSteps = 3000
	// maxRows bounds the series that a query tells apart. Each hour can have other ones.
	maxRows = 4 * maxSeries
)

// Query selects counts of one tenant. Times are unix seconds.
type Query struct {
	Tenant string `json:"tenant"`
	// From and To are multiples of Step. A step is a whole number of minutes, and of hours if From is
	// older than SlotsAge.
	From int64 `json:"from"`
	To   int64 `json:"to"`
	Step int64 `json:"step"`
	// Kind and Name select one series, unless Kind is 0. Pool selects the series of a pool, unless it is empty.
	Kind Kind   `json:"kind,omitempty"`
	Name string `json:"name,omitempty"`
	Pool string `json:"pool,omitempty"`
}

// Selects reports whether a series of the tenant is a part of the answer.
func (q *Query) Selects(s *Series) bool {
	isNamed := q.Kind == 0 || s.Kind == q.Kind && s.Name == q.Name
	return isNamed && (q.Pool == "" || s.Pool == q.Pool)
}

// Answer has the counts that a query has selected, by time and by series.
type Answer struct {
	Steps []Counts `json:"steps"` // all of them, from Query.From
	Rows  []Row    `json:"rows"`
	// Since is the time in unix seconds at which the history begins.
	Since int64 `json:"since"`
	// IsIncomplete reports that some counts could not be written or read.
	IsIncomplete bool `json:"incomplete,omitempty"`
}

// Row has the counts of all series with one kind and name.
type Row struct {
	Kind Kind   `json:"kind"`
	Name string `json:"name,omitempty"`
	Counts
}

// Query adds up the history. It reads one file at a time, without blocking Add.
func (h *History) Query(q *Query) (*Answer, error) {
	if q.Step <= 0 || q.From < 0 || q.To < q.From || (q.To-q.From)/q.Step > MaxSteps || (q.To-q.From)%q.Step != 0 {
		return nil, fmt.Errorf("a query must have up to %d whole steps", MaxSteps)
	}
	a := &Answer{Steps: make([]Counts, (q.To-q.From)/q.Step), Since: h.opened}
	c := collector{query: q, answer: a, rowOfLabel: make(map[string]int)}
	inMemory, lostUntil := h.segmentsInMemory()
	a.IsIncomplete = lostUntil > q.From
	for name, parts := range inMemory {
		start, _ := startOf(name)
		a.Since = min(a.Since, start)
		_ = c.read(parts...) // This process has encoded them.
	}
	stored, _, err := h.list()
	a.IsIncomplete = a.IsIncomplete || err != nil
	var buffer bytes.Buffer
	for i := range stored {
		s := &stored[i]
		a.Since = min(a.Since, s.start)
		if _, wasRead := inMemory[s.name]; wasRead || s.start >= q.To || s.hourEnd() <= q.From {
			continue
		}
		a.IsIncomplete = !h.collect(&c, s, &buffer) || a.IsIncomplete
	}
	a.Rows = slices.DeleteFunc(a.Rows, func(r Row) bool { return r.Counts == Counts{} })
	return a, nil
}

// segmentsInMemory returns the frames of each segment that the disk lacks in part, by its name.
func (h *History) segmentsInMemory() (frames map[string][][]byte, lostUntil int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	frames = make(map[string][][]byte)
	for _, g := range h.ended {
		frames[g.name] = [][]byte{g.frames}
	}
	if g := h.running; g != nil {
		frames[g.name] = [][]byte{g.frames, g.appendRunningSlot(nil)}
	}
	return frames, h.lostUntil
}

// collect reads the sums of a segment if they are fine enough for the query, and else its slots.
func (h *History) collect(c *collector, s *storedSegment, buffer *bytes.Buffer) (isComplete bool) {
	needsSlots := c.query.Step%hourSeconds != 0 || !s.hasSums
	extension := sumsExtension
	if needsSlots {
		extension = slotsExtension
	}
	f, err := os.Open(filepath.Join(h.dir, s.name+extension))
	if err != nil {
		// Sums that were deleted since the listing are older than any query.
		return !needsSlots && errors.Is(err, fs.ErrNotExist)
	}
	defer func() { _ = f.Close() }()
	buffer.Reset()
	if _, err := buffer.ReadFrom(f); err != nil {
		return false
	}
	err = c.read(buffer.Bytes())
	return err == nil || needsSlots && errors.Is(err, errTorn)
}

// collector is the visitor that answers a query.
type collector struct {
	query      *Query
	answer     *Answer
	rowOfLabel map[string]int

	rowOfSeries []int   // of the present file; -1 if the query does not select the series
	step        *Counts // of the present frame
}

func (c *collector) read(parts ...[]byte) error {
	c.rowOfSeries = c.rowOfSeries[:0]
	d := decoder{to: c}
	for _, part := range parts {
		if err := d.read(part); err != nil {
			return err
		}
	}
	return nil
}

func (c *collector) name(tenant, label, pool []byte) {
	row := -1
	if string(tenant) == c.query.Tenant && c.selects(label, pool) {
		row = c.rowOf(label)
	}
	c.rowOfSeries = append(c.rowOfSeries, row)
}

// selects copies the names only if the query has a filter.
func (c *collector) selects(label, pool []byte) bool {
	q := c.query
	return q.Kind == 0 && q.Pool == "" || q.Selects(&Series{Kind: Kind(label[0]), Name: string(label[1:]), Pool: string(pool)})
}

func (c *collector) rowOf(label []byte) int {
	if row, isKnown := c.rowOfLabel[string(label)]; isKnown {
		return row
	}
	if len(c.answer.Rows) >= maxRows && Kind(label[0]) != Other {
		return c.rowOf([]byte{byte(Other)})
	}
	c.rowOfLabel[string(label)] = len(c.answer.Rows)
	c.answer.Rows = append(c.answer.Rows, Row{Kind: Kind(label[0]), Name: string(label[1:])})
	return len(c.answer.Rows) - 1
}

func (c *collector) slot(start int64) bool {
	if start < c.query.From || start >= c.query.To {
		return false
	}
	c.step = &c.answer.Steps[(start-c.query.From)/c.query.Step]
	return true
}

func (c *collector) record(number int, counts *Counts) {
	if row := c.rowOfSeries[number]; row >= 0 {
		c.step.Add(counts)
		c.answer.Rows[row].Add(counts)
	}
}

// Merge adds another node's answer to the same query.
func (a *Answer) Merge(other *Answer) {
	a.Since = min(a.Since, other.Since)
	for i := range min(len(a.Steps), len(other.Steps)) {
		a.Steps[i].Add(&other.Steps[i])
	}
	at := make(map[Row]int, len(a.Rows))
	for i, r := range a.Rows {
		at[Row{Kind: r.Kind, Name: r.Name}] = i
	}
	for _, r := range other.Rows {
		if i, isKnown := at[Row{Kind: r.Kind, Name: r.Name}]; isKnown {
			a.Rows[i].Add(&r.Counts)
		} else {
			a.Rows = append(a.Rows, r)
		}
	}
}

// KeepRows sorts the rows by their denials, and then by their allowed calls. It keeps a number of named
// rows, and adds the rest to a last row of the kind Other.
func (a *Answer) KeepRows(count int) {
	slices.SortFunc(a.Rows, func(x, y Row) int {
		return cmp.Or(cmp.Compare(y.Denied, x.Denied), cmp.Compare(y.Allowed, x.Allowed), cmp.Compare(x.Name, y.Name), cmp.Compare(x.Kind, y.Kind))
	})
	kept, rest := a.Rows[:0], Row{Kind: Other}
	for _, r := range a.Rows {
		if r.Kind == Other || len(kept) == count {
			rest.Add(&r.Counts)
		} else {
			kept = append(kept, r)
		}
	}
	if rest.Counts != (Counts{}) {
		kept = append(kept, rest)
	}
	a.Rows = kept
}
