// Package goal compares the results of benchmarks with their targets. A bound guards what clawd has
// reached, and fails a maintainer's check. An aim is only reported.
package goal

import (
	"errors"
	"fmt"
	"strings"
)

// Goal is a bound or an aim, with its result.
type Goal struct {
	What string `json:"what"`
	Want string `json:"want"`
	Got  string `json:"got"`
	Met  bool   `json:"met"`
	Aim  bool   `json:"aim,omitempty"`
}

// Bound returns a bound whose result the caller has judged.
func Bound(what, want, got string, met bool) Goal {
	return Goal{What: what, Want: want, Got: got, Met: met}
}

// AtMost returns an upper bound of one number.
func AtMost(what string, got, want float64, format string) Goal {
	return Bound(what, "≤ "+fmt.Sprintf(format, want), fmt.Sprintf(format, got), got <= want)
}

// AtLeast returns a lower bound of one number.
func AtLeast(what string, got, want float64, format string) Goal {
	return Bound(what, "≥ "+fmt.Sprintf(format, want), fmt.Sprintf(format, got), got >= want)
}

// AsAim turns a bound into an aim.
func (g Goal) AsAim() Goal { return g.AimIf(true) }

// AimIf turns a bound into an aim under a condition.
func (g Goal) AimIf(isAim bool) Goal {
	g.Aim = isAim
	return g
}

// Check returns an error that lists the broken bounds.
func Check(goals []Goal) (err error) {
	for _, g := range goals {
		if g.isMissedBound() {
			err = errors.Join(err, fmt.Errorf("%s: %s, wanted %s", g.What, g.Got, g.Want))
		}
	}
	return err
}

func (g Goal) isMissedBound() bool { return !g.Met && !g.Aim }

// Misses returns a line of Markdown for each broken bound, to stand beside the published figures.
func Misses(goals []Goal) (lines []string) {
	for _, g := range goals {
		if g.isMissedBound() {
			lines = append(lines, fmt.Sprintf("**Missed bound.** %s: we measured %s, but want %s.", g.What, g.Got, g.Want))
		}
	}
	return lines
}

// Table formats goals as Markdown.
func Table(goals []Goal) string {
	if len(goals) == 0 {
		return ""
	}
	lines := []string{"| goal | wanted | measured | |", "|---|--:|--:|---|"}
	for _, g := range goals {
		lines = append(lines, fmt.Sprintf("| %s | %s | %s | %s |", g.What, g.Want, g.Got, g.verdict()))
	}
	return strings.Join(lines, "\n") + "\n\n"
}

func (g Goal) verdict() string {
	switch {
	case g.Met:
		return "met"
	case g.Aim:
		return "aim, not reached"
	}
	return "**missed**"
}
