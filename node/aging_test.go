package node

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// mark replaces MARK in the requests of aging.must, so that a test can search for it.
const mark = "zqxmarlowe"

// aging is a cluster whose clocks a test can advance.
type aging struct {
	t      *testing.T
	nodes  []*Node
	admin  string // its API key
	passed atomic.Int64
}

func (c *aging) options(name string, join ...*Node) Options {
	o := peered(c.t, name, join...)
	o.Now = func() time.Time { return time.Now().Add(time.Duration(c.passed.Load())) }
	o.FlushInterval, o.PullInterval = 0, 0
	o.tuning.idleInterval, o.tuning.tickInterval = 0, 0
	o.tuning.collectInterval, o.tuning.collectRest = time.Second, time.Second
	return o
}

func newAging(t *testing.T) *aging {
	c := &aging{t: t}
	for _, name := range []string{"a", "b", "c"} {
		c.nodes = append(c.nodes, open(t, c.options(name, c.nodes...)))
	}
	waitReady(t, c.nodes...)
	meet(t, c.nodes...)
	c.admin = firstKey(t, c.nodes[0]).Key
	agree(t, c.nodes...)
	return c
}

// advanceTo lets the days pass in steps, since members that are silent for 30 days are forgotten.
func (c *aging) advanceTo(days int) {
	const day, longestStep = 24 * time.Hour, 20 * 24 * time.Hour
	for end := time.Duration(days) * day; time.Duration(c.passed.Load()) < end; {
		c.passed.Add(int64(min(longestStep, end-time.Duration(c.passed.Load()))))
		<-time.After(5 * time.Second)
	}
	<-time.After(35 * time.Second)
}

func (c *aging) must(n *Node, key string, requests ...string) {
	c.t.Helper()
	for _, request := range requests {
		request = strings.ReplaceAll(request, "MARK", mark)
		if status, answer := (edgeCaller{c.t, key}).send(n.HTTPAddr(), request); status >= 300 && status != http.StatusTooManyRequests {
			c.t.Fatalf("%s: %d %s", request, status, answer)
		}
	}
}
