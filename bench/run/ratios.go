package main

import (
	"fmt"
	"slices"
	"strings"
)

// headlineRounds is the least number of rounds behind a ratio at the top of the page.
const headlineRounds = 7

// headlineRatio is a row of the table at the top of the page.
type headlineRatio struct {
	Measured string `json:"measured"`
	Baseline string `json:"baseline"`
	Anchor   string `json:"anchor"` // of the section with the method
	// Ours and Theirs have one figure for each round.
	Ours   []float64 `json:"ours"`
	Theirs []float64 `json:"theirs"`
}

// formatRatio divides the figures that the table of the section shows, and adds the range of the rounds.
func (s section) formatRatio(r headlineRatio) string {
	typical := median
	if s.Means {
		typical = average
	}
	each := ratios(r.Ours, r.Theirs)
	least, greatest := slices.Min(each), slices.Max(each)
	text := fmt.Sprintf("%.2f", typical(r.Ours)/typical(r.Theirs))
	if least <= 1 && greatest >= 1 {
		text = "about equal"
	}
	return fmt.Sprintf("%s (%.2f–%.2f)", text, least, greatest)
}

// ratiosOf formats the ratios that have enough rounds.
func ratiosOf(known map[string]section) string {
	var b strings.Builder
	b.WriteString("| clawd | Divided by | Ratio (range of the rounds) |\n|---|---|--:|\n")
	for _, p := range parts {
		for _, r := range known[p.name].Ratios {
			if len(r.Ours) >= headlineRounds {
				fmt.Fprintf(&b, "| [%s](../../bench/README.md#%s) | %s | %s |\n", r.Measured, r.Anchor, r.Baseline, known[p.name].formatRatio(r))
			}
		}
	}
	return b.String()
}
