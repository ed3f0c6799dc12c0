package main

import (
	"fmt"
	"strings"
)

// headline is a row of the README's table: the CPU time of clawd, divided by that of a baseline.
type headline struct {
	what, baseline string
	part           string
	ratio          func(section) string // "" if it was not measured
}

// headlines has the cases that clawd loses beside those that it wins.
var headlines = []headline{
	{"The node, for `consume`", "an HTTP service with its buckets in Redis", "consume", ratioOf("CPU time of a call")},
	{"The node, for a metered call", "Redis with Lua scripts", "metered", ratioOf("CPU time of a metered call")},
	{"Three nodes, for a metered call", "Redis with two replicas", "metered", cellOf("Redis, three nodes", "clawd ÷ this")},
	{"The node, for `SET` with `async`", "Redis with `everysec`", "store", ratioOf("CPU time of `SET` with `async`")},
	ofCaller("Python, one at a time", "`limits` on Redis"),
	ofCaller("Go, one at a time", "redis_rate"),
	ofCaller("Node.js, one at a time", "rate-limiter-flexible on Redis"),
	ofCaller("Node.js, 50 at once", "the same"),
	ofCaller("Node.js, 50 at once, three limits", "the same, with one limit"),
}

func ofCaller(row, baseline string) headline {
	return headline{"A caller in " + row, baseline, "callers", cellOf(row, "ratio")}
}

func cellOf(row, column string) func(section) string {
	return func(s section) string { return s.cell(row, column) }
}

func ratioOf(measured string) func(section) string {
	return func(s section) string {
		for _, r := range s.Ratios {
			if r.Measured == measured {
				return s.formatRatio(r)
			}
		}
		return ""
	}
}

// headlinesOf formats the headlines whose figures were measured.
func headlinesOf(known map[string]section) string {
	var b strings.Builder
	b.WriteString("| CPU time of | Divided by | Ratio (range of the rounds) |\n|---|---|--:|\n")
	for _, h := range headlines {
		if ratio := h.ratio(known[h.part]); ratio != "" {
			fmt.Fprintf(&b, "| %s | %s | %s |\n", h.what, h.baseline, ratio)
		}
	}
	return b.String()
}

// sustainedFigures are the results of a server with a million agents.
type sustainedFigures struct {
	MostPerSecond float64 `json:"most_per_second"` // in a closed loop
	Rate          float64 `json:"rate"`            // calls a second, at which P50 and P99 were measured
	P50           string  `json:"p50"`
	P99           string  `json:"p99"`
	MB            float64 `json:"mb"` // resident, of the largest node
}

// sustainedHeadlinesOf formats the README's table of sustained loads.
func sustainedHeadlinesOf(known map[string]section) string {
	var b strings.Builder
	b.WriteString("| With a million agents | Most decisions a second | Latency at a constant rate | Memory of each node |\n|---|--:|---|--:|\n")
	for _, row := range []struct{ label, part string }{{"One node", "million"}, {"Three nodes that share the two cores", "million3"}} {
		if f := known[row.part].Sustained; f != nil {
			fmt.Fprintf(&b, "| %s | %.0f,000 | p50 %s and p99 %s, at %.0f,000 calls a second | %.0f MB |\n",
				row.label, f.MostPerSecond/1000, f.P50, f.P99, f.Rate/1000, f.MB)
		}
	}
	return b.String()
}

// readmeTables returns the generated tables of the README by the names of their markers.
func readmeTables(known map[string]section) map[string]string {
	return map[string]string{"bench:sustained": sustainedHeadlinesOf(known), "bench:headlines": headlinesOf(known)}
}
