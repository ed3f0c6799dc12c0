package main

import (
	"fmt"
	"strings"

	"github.com/openclaw/clawd/internal/cost"
)

func measuredTable(m cost.Measured) string {
	var b strings.Builder
	b.WriteString("| measured at commit " + m.Commit + ", " + m.Date + " | is | by |\n|---|---|---|\n")
	fmt.Fprintf(&b, "| processor time of a decision, from the socket to the disk, without TLS, "+
		"a node alone (`--cpu-us` with one zone) | %v µs | `make bench`, [performance.md](../internals/performance.md): "+
		"CPU µs/request of clawd |\n", m.CPUAlone)
	fmt.Fprintf(&b, "| the same of three nodes together, two of which merge what one decides (`--cpu-us`) | %v µs | there: clawd, "+
		"three nodes |\n", m.CPUOfThree)
	fmt.Fprintf(&b, "| a changed row on the wire to a peer (`--row-bytes`) | %v bytes | there: bytes a row and peer |\n", m.RowBytes)
	fmt.Fprintf(&b, "| what each node beyond three adds to a decision, when every call changes a row | %v µs | there: CPU µs a merged row |\n",
		m.MergeMicros)
	return b.String()
}

// adaptiveTable compares static and adaptive refill, in virtual time and with a real
// downstream.
func adaptiveTable(s surge, v map[string]virtual) string {
	var b strings.Builder
	b.WriteString("| | throttled | p99 | processor of clawd | a million admitted costs, of what it costs static |\n|---|--:|--:|--:|--:|\n")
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
