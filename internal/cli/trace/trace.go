// Package trace reads recorded requests: access logs, exports of model gateways, any table with a
// column of times, and the published traces of language model services. [Source.Read] returns a
// [Recording] and reports how it understood the columns. [Open] reads only request counts per
// second, with their further columns.
package trace

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/internal/cli/tabular"
)

// ErrFormat reports a file with another format.
var ErrFormat = errors.New("trace: not a file of request counts")

// Limits of a file.
const (
	maxRows     = 50_000_000
	maxRequests = 1 << 40
)

// Point is the number of requests in one second and, if the trace has IDs, of one ID.
type Point struct {
	Second   int
	ID       string // "" in a trace without ids
	Requests int64
	Extra    []int64 // further columns, in the order of Trace.Extra
}

// Trace is a recording, sorted by time.
type Trace struct {
	Points []Point
	Extra  []string // names of the further columns
}

// Open reads a file.
func Open(name string) (*Trace, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // only read
	t, err := Read(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return t, nil
}

// Read reads a trace with the header second,requests or second,<id>,requests, followed by any
// number of further columns with totals over the requests of a line.
func Read(r io.Reader) (*Trace, error) {
	table, err := tabular.New(r, tabular.Options{Kind: tabular.CSV})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrFormat, err)
	}
	count := table.Find("requests")
	if table.Find("second") != 0 || count != 1 && count != 2 {
		return nil, fmt.Errorf("%w: the header is %q, want second,requests or second,<id>,requests", ErrFormat, strings.Join(table.Columns, ","))
	}
	t := &Trace{Extra: slices.Clone(table.Columns[count+1:])}
	for {
		row, err := table.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrFormat, err)
		}
		p, err := point(row.Fields, count)
		if err != nil {
			return nil, fmt.Errorf("%w: line %d: %w", ErrFormat, row.Line, err)
		}
		if t.Points = append(t.Points, p); len(t.Points) > maxRows {
			return nil, fmt.Errorf("%w: more than %d rows", ErrFormat, maxRows)
		}
	}
	slices.SortStableFunc(t.Points, func(a, b Point) int { return a.Second - b.Second })
	return t, nil
}

func point(record []string, count int) (p Point, err error) {
	second, err := number("second", record[0])
	if err != nil {
		return p, err
	}
	p.Second = int(second)
	if count == 2 {
		p.ID = strings.Clone(record[1])
	}
	if p.Requests, err = number("requests", record[count]); err != nil {
		return p, err
	}
	for _, field := range record[count+1:] {
		n, err := number("column", field)
		if err != nil {
			return p, err
		}
		p.Extra = append(p.Extra, n)
	}
	return p, nil
}

func number(name, s string) (int64, error) {
	n, err := strconv.ParseInt(tabular.Clean(s), 10, 64)
	if err != nil || n < 0 || n > maxRequests {
		return 0, fmt.Errorf("%s is %q, want a whole number", name, s)
	}
	return n, nil
}
