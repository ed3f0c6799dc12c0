package main

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// A round counts only if other processes used at most this share of the machine in each of its loads. Otherwise the
// ratios would measure the disturbance.
const quiet = 0.10

// enough is the minimum number of quiet rounds. With fewer, all rounds count and the table says so.
const enough = 3

// rounds are the samples that count.
type rounds struct {
	samples   []sample
	ran       int
	dropped   int
	disturbed bool // no round was dropped although some were disturbed
}

// keep drops the disturbed rounds.
func keep(all []sample) rounds {
	noisy := map[int]bool{}
	for _, s := range all {
		noisy[s.round] = noisy[s.round] || s.others > quiet
	}
	r := rounds{ran: len(noisy)}
	for _, bad := range noisy {
		if bad {
			r.dropped++
		}
	}
	if r.ran-r.dropped < min(enough, r.ran) {
		r.samples, r.dropped, r.disturbed = all, 0, true
		return r
	}
	for _, s := range all {
		if !noisy[s.round] {
			r.samples = append(r.samples, s)
		}
	}
	return r
}

// String reports how many rounds count.
func (r rounds) String() string {
	text := fmt.Sprintf("The figures come from %d rounds", r.ran-r.dropped)
	if r.disturbed {
		text += ", **measured on a busy machine**"
	}
	return text
}

// each returns f of every sample of a server, in the order of the rounds.
func (r rounds) each(name string, f func(sample) float64) []float64 {
	var of []sample
	for _, s := range r.samples {
		if s.target == name {
			of = append(of, s)
		}
	}
	return each(of, f)
}

func each(samples []sample, f func(sample) float64) []float64 {
	var out []float64
	for _, s := range samples {
		out = append(out, f(s))
	}
	return out
}

func (r rounds) median(name string, f func(sample) float64) float64 { return median(r.each(name, f)) }

// ratios compares a server with another round by round; empty when that was not
// measured.
func (r rounds) ratios(name, base string, f func(sample) float64) []float64 {
	ours, theirs := r.each(name, f), r.each(base, f)
	if len(ours) != len(theirs) {
		return nil
	}
	out := make([]float64, len(ours))
	for i := range ours {
		out[i] = ours[i] / theirs[i]
	}
	return out
}

// spread formats the median of ratios with the minimum and the maximum.
func spread(ratios []float64) string { return spreadTo(2, ratios) }

func spreadTo(digits int, ratios []float64) string {
	if len(ratios) == 0 {
		return "–"
	}
	return fmt.Sprintf("%.*f (%.*f–%.*f)", digits, median(ratios), digits, slices.Min(ratios), digits, slices.Max(ratios))
}

// median of the values, 0 when there are none.
func median(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	mid := len(sorted) / 2
	if len(sorted)%2 == 1 {
		return sorted[mid]
	}
	return (sorted[mid-1] + sorted[mid]) / 2
}

// micros writes a latency that is given in microseconds with three digits.
func micros(us float64) string {
	switch d := time.Duration(us * float64(time.Microsecond)); {
	case d < time.Millisecond:
		return fmt.Sprintf("%.0f µs", us)
	case d < time.Second:
		return fmt.Sprintf("%.3g ms", us/1e3)
	default:
		return fmt.Sprintf("%.3g s", us/1e6)
	}
}

func latency(d time.Duration) string { return micros(float64(d) / float64(time.Microsecond)) }

// medianInterval returns the 95 % confidence interval of the median. Its ends are two of the values, chosen by the
// binomial distribution.
func medianInterval(values []float64) (low, high float64) {
	sorted := slices.Sorted(slices.Values(values))
	n := float64(len(sorted))
	k := max(int((n-1.96*math.Sqrt(n))/2), 0)
	return sorted[k], sorted[len(sorted)-1-k]
}

// within formats the median of ratios with its confidence interval.
func within(digits int, ratios []float64) string {
	low, high := medianInterval(ratios)
	return fmt.Sprintf("%.*f (%.*f–%.*f)", digits, median(ratios), digits, low, digits, high)
}
