package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
)

func TestStatusGroupsAHundredEdgeNodes(t *testing.T) {
	info := wire.Cluster{Self: "e98"}
	for i := range 100 {
		info.Edges = append(info.Edges, wire.Edge{Name: fmt.Sprint("e", i), Home: string(rune('a' + i%2)), Version: "1"})
	}
	var out strings.Builder
	c := &cli{stdout: &out}
	if err := c.showTable(edgeTable(info)); err != nil {
		t.Fatal(err)
	}
	const want = "EDGE NODES HOME VERSION NAMES 50 a 1 e98 *, e0, e2 and 47 more 50 b 1 e1, e3, e5 and 47 more"
	if got := strings.Join(strings.Fields(out.String()), " "); got != want {
		t.Errorf("got:\n%s", &out)
	}
}
