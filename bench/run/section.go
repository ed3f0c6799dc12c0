package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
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
	Goals   []goal            `json:"goals,omitempty"`
	Plots   map[string]string `json:"-"` // file name → SVG
	Ratios  []headlineRatio   `json:"ratios,omitempty"`
	Drawn   []plot            `json:"plots,omitempty"`
}

// plot is a picture of a section.
type plot struct {
	File string `json:"file"`
	Alt  string `json:"alt"`
}

// goal is a target of the product with its result.
type goal struct {
	What string `json:"what"`
	Want string `json:"want"`
	Got  string `json:"got"`
	Met  bool   `json:"met"`
}

// atMost and atLeast are goals about one number.
func atMost(what string, got, want float64, format string) goal {
	return goal{what, "≤ " + fmt.Sprintf(format, want), fmt.Sprintf(format, got), got <= want}
}

func atLeast(what string, got, want float64, format string) goal {
	return goal{what, "≥ " + fmt.Sprintf(format, want), fmt.Sprintf(format, got), got >= want}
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

// markdown formats the section with its setup and the command that repeats it. Goals are for developers, and only printed.
func (s *section) markdown() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n\n", s.Setup)
	if len(s.Table) > 0 {
		fmt.Fprintf(&b, "%s\n\n", strings.Join(s.Table, "\n"))
	}
	for _, p := range s.Drawn {
		fmt.Fprintf(&b, "![%s](../plots/%s)\n\n", p.Alt, p.File)
	}
	for _, n := range s.Notes {
		fmt.Fprintf(&b, "- %s\n", n)
	}
	if len(s.Notes) > 0 {
		b.WriteString("\n")
	}
	fmt.Fprintf(&b, "<sub>`make bench BENCHARGS=\"-only %s%s\"`, %s, at commit %s on %s; %s.</sub>", s.Name, s.Flags, s.Took, s.Machine.Commit, s.Machine.Date, s.Machine)
	return b.String()
}

// missed returns an error that lists the goals that were missed.
func (s *section) missed() (err error) {
	for _, g := range s.Goals {
		if !g.Met {
			err = errors.Join(err, fmt.Errorf("%s: %s, wanted %s", g.What, g.Got, g.Want))
		}
	}
	return err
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

func goalTable(goals []goal) string {
	if len(goals) == 0 {
		return ""
	}
	lines := []string{"| goal | wanted | measured | |", "|---|--:|--:|---|"}
	for _, g := range goals {
		lines = append(lines, fmt.Sprintf("| %s | %s | %s | %s |", g.What, g.Want, g.Got, g.verdict()))
	}
	return strings.Join(lines, "\n") + "\n\n"
}

func (g goal) verdict() string {
	if g.Met {
		return "met"
	}
	return "**missed**"
}
