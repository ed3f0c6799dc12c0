package main

import (
	"fmt"
	"strings"

	"github.com/openclaw/clawd/internal/cli/cost"
)

func measuredTable(m cost.Measured) string {
	var b strings.Builder
	b.WriteString("| Figure | Value | Flag |\n|---|--:|---|\n")
	fmt.Fprintf(&b, "| CPU time of a decision on one node, for 10,000 agents and without TLS | %v µs | `--cpu-us`, with one zone |\n", m.CPUAlone)
	fmt.Fprintf(&b, "| the same on three nodes together | %v µs | `--cpu-us` |\n", m.CPUOfThree)
	fmt.Fprintf(&b, "| the factor for a million agents, on one node | %v | |\n", m.MillionAlone)
	fmt.Fprintf(&b, "| the same on three nodes | %v | |\n", m.MillionOfThree)
	fmt.Fprintf(&b, "| what each further node adds for a changed row | %v µs | |\n", m.MergeMicros)
	fmt.Fprintf(&b, "| a message between two nodes, ten times per second | %v µs | |\n", m.MessageMicros)
	fmt.Fprintf(&b, "| a row on its way to a peer | %v bytes | `--row-bytes` |\n", m.RowBytes)
	return b.String()
}

// adaptiveTable compares static and adaptive refill, in virtual time and with a real
// downstream.
func adaptiveTable(s surge, v map[string]virtual) string {
	var b strings.Builder
	b.WriteString("| | throttled | p99 | processor of clawd | cost per admitted request (static = 1) |\n|---|--:|--:|--:|--:|\n")
	line := func(where, kind string, throttled, p99, base float64, cpu string) {
		fmt.Fprintf(&b, "| %s, %s | %.2f %% | %.0f ms | %s | %.3f |\n", where, kind, 100*throttled, p99, cpu, (1-base)/(1-throttled))
	}
	for _, kind := range []string{"static", "adaptive"} {
		line("virtual time, *G* = 28 k", kind, v[kind].ThrottleRate, v[kind].P99, v["static"].ThrottleRate, "–")
	}
	base := 0.0
	for _, r := range s.Runs {
		throttled := r.Denied / max(r.Offered, 1)
		if r.Kind == "static" {
			base = throttled
		}
		line(fmt.Sprintf("real, *G* = %g k", r.Capacity/1000), r.Kind, throttled, r.P99, base, fmt.Sprintf("%.1f %%", 100*r.CPU))
	}
	fmt.Fprintf(&b, "\n<sub>`clawd replay --world surge --pool-capacity 28000 --max-queue-delay 50ms --policy static` and `adaptive`; "+
		"`%s`.</sub>\n", s.Command)
	return b.String()
}
