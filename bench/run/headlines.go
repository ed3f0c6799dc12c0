package main

import (
	"fmt"
	"strings"
)

// figure names a cell in the table of a part or, without a column, the result of one of its goals.
type figure struct{ part, row, column string }

// headlines lists the sentences of the README, with the figures that they contain.
var headlines = []struct {
	says    string
	figures []figure
}{
	{
		"A decision costs a Python service **%s µs** of processor time, and the node %s µs. With `limits`, the service pays %s µs, and Redis %s µs.",
		callerFigures("Python, one at a time"),
	},
	{
		"With 50 calls at once, it costs a Node.js service **%s µs**, and the node %s µs. With rate-limiter-flexible, the figures are %s and %s µs.",
		callerFigures("Node.js, 50 at once"),
	},
	{
		"Under full load, the node's own part of a request is **%s µs**. A service that keeps its buckets in Redis takes %s µs.",
		[]figure{{"consume", "clawd", "CPU µs/request"}, {"consume", "net/http + Redis with Lua", "CPU µs/request"}},
	},
	{
		"One Redis that clients call directly is cheaper than a cluster: it takes %s µs for a call, and three nodes take %s µs.",
		[]figure{{"accuracy", "1000000000; CPU µs per call", "one Redis"}, {"accuracy", "1000000000; CPU µs per call", "clawd, default"}},
	},
	{"In batches, a node makes **%s** decisions a second.", []figure{{"batch", "`POST /v1/consume`", "decisions/s"}}},
	{
		"The other nodes know of a decision within **%s ms** (p99).",
		[]figure{{part: "sync", row: "visible on the peers at 10,000 updated agents/s, p99 ms"}},
	},
	{
		"A million agents take **%s MB** of memory, and their node restarts in %s s.",
		[]figure{{part: "agents", row: "resident memory with 1,000,000 agents, MB"}, {part: "agents", row: "restart with 1,000,000 agents, s"}},
	},
}

func callerFigures(row string) (list []figure) {
	for _, column := range []string{"CPU of the caller", "CPU of the node", "of the baseline", "of the baseline's server"} {
		list = append(list, figure{"callers", row, column})
	}
	return list
}

// in returns the figure, or "" if it was not measured.
func (f figure) in(known map[string]section) string {
	s := known[f.part]
	if f.column != "" {
		return s.cell(f.row, f.column)
	}
	for _, g := range s.Goals {
		if g.What == f.row {
			return g.Got
		}
	}
	return ""
}

// headlinesOf formats the headlines whose figures were measured.
func headlinesOf(known map[string]section) string {
	var b strings.Builder
	for _, h := range headlines {
		var values []any
		for _, f := range h.figures {
			if value := f.in(known); value != "" {
				values = append(values, value)
			}
		}
		if len(values) == len(h.figures) {
			fmt.Fprintf(&b, "- "+h.says+"\n", values...)
		}
	}
	return b.String()
}
