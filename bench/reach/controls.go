package main

import (
	"fmt"
	"strings"

	"github.com/openclaw/clawd/internal/cli/replay"
)

// controlTable compares the pool with simpler limits in the same surge.
func controlTable(of func(args string) replay.Result) string {
	var table strings.Builder
	table.WriteString("| Limiter | Flags | Denied | Denied within a fair share | p99 latency | Requests that wait for a peer |\n")
	table.WriteString("|---|---|--:|--:|--:|--:|\n")
	for _, c := range []struct{ name, flags string }{
		{"static limits: each agent's share of the capacity", "--policy split"},
		{"static limits, tuned to deny 4.2 %", "--policy static"},
		{"one shared limit", "--policy shared"},
		{"pool without its forecast", "--policy reactive"},
		{"pool", "--policy adaptive"},
		{"five nodes: pool without its forecast", "--policy reactive --nodes 5"},
		{"five nodes: pool", "--policy adaptive --nodes 5"},
	} {
		r := of("--world surge --few --pool-capacity 28000" + waiting + " " + c.flags)
		fmt.Fprintf(&table, "| %s | `%s` | %s | %s | %.0f ms | %s |\n",
			c.name, c.flags, pc(r.ThrottleRate), pc(r.ProtectedThrottledRate), r.P99, pc(r.WaitedRate))
	}
	return table.String()
}
