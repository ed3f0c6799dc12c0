package tabular

import (
	"errors"
	"fmt"
	"strings"
)

const (
	maxReasons = 10
	maxLines   = 5 // the most lines that are listed for one reason
)

// Skipped counts the rows that could not be used, by reason. Its size is bounded.
type Skipped struct {
	Rows    int
	Reasons []Reason
}

// Reason is why rows were skipped.
type Reason struct {
	Text  string `json:"reason"`
	Rows  int    `json:"rows"`
	Lines []int  `json:"lines"` // the first ones
}

// String lists the lines: "lines 7, 9 and 12 more: want a time …".
func (r Reason) String() string {
	var b strings.Builder
	b.WriteString("line")
	if r.Rows > 1 {
		b.WriteByte('s')
	}
	for i, line := range r.Lines {
		if i > 0 {
			b.WriteByte(',')
		}
		fmt.Fprintf(&b, " %d", line)
	}
	if more := r.Rows - len(r.Lines); more > 0 {
		fmt.Fprintf(&b, " and %d more", more)
	}
	return b.String() + ": " + r.Text
}

// Add counts a row.
func (s *Skipped) Add(line int, text string) {
	s.Rows++
	for i := range s.Reasons {
		r := &s.Reasons[i]
		if r.Text == text || i == maxReasons {
			r.Rows++
			if len(r.Lines) < maxLines {
				r.Lines = append(r.Lines, line)
			}
			return
		}
	}
	if len(s.Reasons) == maxReasons {
		text = "other reasons"
	}
	s.Reasons = append(s.Reasons, Reason{text, 1, []int{line}})
}

// AddError counts a row if err is a RowError, and returns all other errors.
func (s *Skipped) AddError(err error) error {
	var bad *RowError
	if !errors.As(err, &bad) {
		return err
	}
	s.Add(bad.Line, bad.Reason)
	return nil
}
