package main

import (
	"fmt"
	"strings"
)

// headlines lists the goals that the README reports, with its wording.
var headlines = []struct{ goal, says string }{
	{"CPU of a consume call ÷ gorilla/mux no-op", "A decision over HTTP takes **%s** of the processor time in which a gorilla/mux server answers without deciding anything."},
	{"decisions a second over HTTP in batches of 1000, million", "In batches, **%s million** decisions a second on two cores."},
	{"visible on the peers at 10,000 updated agents/s, p99 ms", "The other nodes know of a decision within **%s ms** (p99)."},
	{"resident memory with 1,000,000 agents, MB", "A million agents take **%s MB** of memory."},
	{"restart with 1,000,000 agents, s", "A node with a million agents is back after **%s s**."},
}

// headlinesOf formats the headlines that were measured.
func headlinesOf(known map[string]section) string {
	got := map[string]string{}
	for _, s := range known {
		for _, g := range s.Goals {
			got[g.What] = g.Got
		}
	}
	var b strings.Builder
	for _, h := range headlines {
		if got[h.goal] != "" {
			fmt.Fprintf(&b, "- "+h.says+"\n", got[h.goal])
		}
	}
	return b.String()
}
