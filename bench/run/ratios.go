package main

import (
	"fmt"
	"strings"
)

// ratioRows is the table at the top of the page. Each row shows the result of a goal, and links to the section with its method.
var ratioRows = []struct{ measured, anchor, baseline, part, goal string }{
	{"CPU time of a call", "single-calls", "gorilla/mux without a decision", "consume", "CPU of a consume call ÷ gorilla/mux no-op"},
	{"CPU time of a call with an API key", "single-calls", "fasthttp without a decision", "consume", "CPU of a consume call with an API key ÷ fasthttp no-op"},
	{"CPU time of a call on three nodes", "single-calls", "one node", "consume", "three nodes, load on all: CPU of all ÷ that of one node alone"},
	{"CPU time of a denial", "denials", "an allowed call", "denials", "CPU of a denial ÷ a grant"},
	{"CPU time of a call with four limits", "multiple-limits-holds-and-adaptive-rates", "a plain call", "kinds", "CPU of a call with four limits ÷ plain"},
	{"CPU time of a hold and its settlement", "multiple-limits-holds-and-adaptive-rates", "a plain call", "kinds", "CPU of a hold and its settlement ÷ plain"},
	{"CPU time with a million agents (Zipf)", "a-million-agents", "10,000 agents", "agents", "1,000,000 ÷ 10,000 agents with a Zipf distribution: CPU"},
	{"CPU time with nine edge nodes", "size-of-the-cluster", "their three full nodes alone", "growth", "3 full and 9 edge nodes ÷ 3 full nodes: CPU a decision"},
	{"CPU time of `SET` with `async`", "the-key-value-store", "Redis with `everysec`", "store", "CPU of SET with async ÷ Redis with everysec"},
	{"CPU time of `INCR` with `async`", "the-key-value-store", "Redis with `everysec`", "store", "CPU of INCR with async ÷ Redis with everysec"},
	{"p99 of three nodes under wrk", "single-calls", "one node", "consume", "three nodes: p99 ÷ that of one node alone"},
	{"p99 of one of three nodes at 10,000 calls/s", "latency-at-a-constant-rate", busyNoOp, "openloop", "open loop at 10,000/s: p99" + overBusyNoOp},
	{"p99 of one of three nodes at 30,000 calls/s", "latency-at-a-constant-rate", busyNoOp, "openloop", "open loop at 30,000/s: p99" + overBusyNoOp},
	{"Writes to a majority per second", "the-key-value-store", "etcd", "store", "writes to a majority per second ÷ etcd"},
	{"Decisions per second for Envoy", "other-interfaces", "envoyproxy/ratelimit", "envoy", "decisions/s ÷ envoyproxy/ratelimit"},
	{"Decisions per second for Redis clients", "other-interfaces", "Redis with a Lua script", "redis", "decisions/s ÷ Redis with Lua"},
}

const (
	busyNoOp     = "no-op server next to equally busy processes"
	overBusyNoOp = " ÷ " + busyNoOp
)

// ratiosOf formats the ratios that were measured.
func ratiosOf(known map[string]section) string {
	var b strings.Builder
	b.WriteString("| clawd | Divided by | Ratio |\n|---|---|--:|\n")
	for _, r := range ratioRows {
		result := figure{part: r.part, row: r.goal}
		if value := result.in(known); value != "" {
			fmt.Fprintf(&b, "| [%s](#%s) | %s | %s |\n", r.measured, r.anchor, r.baseline, value)
		}
	}
	return b.String()
}
