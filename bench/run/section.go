package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/openclaw/clawd/bench/goal"
)

// section is the outcome of a part. It is remembered in the results file, from
// which the page is made.
type section struct {
	Name    string            `json:"name"`
	Machine machine           `json:"machine"`
	Took    string            `json:"took"`
	Setup   string            `json:"setup"`           // what was measured, in a sentence or two
	Flags   string            `json:"flags,omitempty"` // that the command needs besides -only, each after a space
	Table   []string          `json:"table"`           // lines of markdown
	Notes   []string          `json:"notes,omitempty"`
	Goals   []goal.Goal       `json:"goals,omitempty"`
	Plots   map[string]string `json:"-"`               // file name → SVG
	Means   bool              `json:"means,omitempty"` // its CPU times are means of the rounds, not medians
	Ratios  []headlineRatio   `json:"ratios,omitempty"`
	Drawn   []plot            `json:"plots,omitempty"`
	// Sustained has the figures that the README repeats for a million agents.
	Sustained *sustainedFigures `json:"sustained,omitempty"`
}

// plot is a picture of a section.
type plot struct {
	File string `json:"file"`
	Alt  string `json:"alt"`
}

func (s *section) draw(file, alt, svg string) {
	if s.Plots == nil {
		s.Plots = map[string]string{}
	}
	s.Plots[file] = svg
	s.Drawn = append(s.Drawn, plot{file, alt})
}

// head adds the header and an alignment row: the first column is text.
func (s *section) head(columns ...string) {
	s.row(columns...)
	s.Table = append(s.Table, "|---"+strings.Repeat("|--:", len(columns)-1)+"|")
}

func (s *section) row(cells ...string) {
	s.Table = append(s.Table, "| "+strings.Join(cells, " | ")+" |")
}

func (s *section) note(format string, args ...any) {
	s.Notes = append(s.Notes, fmt.Sprintf(format, args...))
}

// markdown formats the section with its setup, its missed bounds, and the command that repeats it.
func (s *section) markdown() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n\n", s.Setup)
	if len(s.Table) > 0 {
		fmt.Fprintf(&b, "%s\n\n", strings.Join(s.Table, "\n"))
	}
	for _, p := range s.Drawn {
		fmt.Fprintf(&b, "![%s](../docs/plots/%s)\n\n", p.Alt, p.File)
	}
	notes := slices.Concat(s.Notes, goal.Misses(s.Goals))
	for _, n := range notes {
		fmt.Fprintf(&b, "- %s\n", n)
	}
	if len(notes) > 0 {
		b.WriteString("\n")
	}
	fmt.Fprintf(&b, "<sub>`make bench BENCHARGS=\"-only %s%s\"` at commit %s on %s; %s.</sub>", s.Name, s.Flags, s.Machine.Commit, s.Machine.Date, s.Machine)
	return b.String()
}

// cell returns the text of the table in the row that begins with label and in the named column, or "".
func (s *section) cell(label, column string) string {
	cells := func(line string) []string { return strings.Split(strings.Trim(line, "| "), " | ") }
	for _, line := range s.Table {
		if row, at := cells(line), slices.Index(cells(s.Table[0]), column); row[0] == label && at >= 0 {
			return row[at]
		}
	}
	return ""
}
