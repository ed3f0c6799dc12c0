package main

import (
	"fmt"
	"slices"
)

// headlineRatio has the rounds behind a row of the README's table.
type headlineRatio struct {
	Measured string `json:"measured"`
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
