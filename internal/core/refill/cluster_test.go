package refill

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/openclaw/clawd/ratelimit"
)

// testCluster simulates nodes with one pool on a network that loses and delays messages and has
// partitions.
type testCluster struct {
	t       *rapid.T
	now     int64
	nodes   []*Controller
	agents  []map[string]*boundAgent
	policy  *ratelimit.Compiled
	wire    []message
	cut     map[[2]int]bool
	disk    []map[string]register // registers stored by each node
	version uint64
	stated  float64
	// admitted by all nodes since the start, µtok
	admitted     int64
	restarts     int
	partialViews bool // some nodes did not know each other when the pool was created
}

type boundAgent struct {
	a      *Agent
	bucket ratelimit.Bucket
}

type message struct {
	to int
	at int64
	s  register
}

// register is a register as sent to other nodes.
type register struct {
	w       Write
	version uint64
}

const testPool = "pool"

func newTestCluster(t *rapid.T, n int, capacity int64) *testCluster {
	p := ratelimit.Policy{
		Name: "p", Match: "*", Capacity: 1000, RefillRate: ratelimit.Whole(capacity), IntervalSeconds: ratelimit.Whole(100),
		Pool: testPool,
	}
	w := &testCluster{
		t: t, now: second, cut: make(map[[2]int]bool), stated: float64(capacity), partialViews: rapid.Bool().Draw(t, "strange"),
		policy: &ratelimit.Compiled{Policy: p, Limit: p.Limit(), Adaptive: true},
	}
	for i := range n {
		w.nodes = append(w.nodes, New(Options{Self: uint64(i + 1), Seed: 7}))
		w.agents = append(w.agents, make(map[string]*boundAgent))
		w.disk = append(w.disk, make(map[string]register))
	}
	spec := ratelimit.Pool{Name: testPool, CapacityPerSecond: ratelimit.Whole(capacity)}
	for i, c := range w.nodes {
		c.SetMembers(w.now, w.initialMembers(i))
		c.SetPool(w.now, "t", testPool, &spec)
	}
	// Several nodes create the pool at once.
	var begun []Write
	for i, c := range w.nodes {
		if i == 0 || rapid.Bool().Draw(t, "made here, too") {
			b, _ := c.Begin("t", testPool)
			begun = append(begun, b)
		} else {
			begun = append(begun, Write{})
		}
	}
	for i, b := range begun {
		if b.Value != nil {
			w.write(i, b)
		}
	}
	return w
}

// initialMembers returns the members that a node knows at first: node 1, through which it
// joined, and some others.
func (w *testCluster) initialMembers(i int) Members {
	m := Members{Nodes: []uint64{uint64(i + 1)}}
	for j := range w.nodes {
		switch {
		case j == i:
		case j == 0 || !w.partialViews || rapid.Bool().Draw(w.t, "known"):
			m.Nodes = append(m.Nodes, uint64(j+1))
		}
	}
	m.Ready = slices.Clone(m.Nodes)
	return m
}

// members passes the current membership to all nodes; gone are the nodes that left permanently.
func (w *testCluster) members(gone map[int]bool) {
	for i, c := range w.nodes {
		m := Members{Nodes: []uint64{uint64(i + 1)}, Ready: []uint64{uint64(i + 1)}}
		for j := range w.nodes {
			switch {
			case j == i:
			case gone[j]:
				m.Gone = append(m.Gone, uint64(j+1))
			default:
				m.Nodes = append(m.Nodes, uint64(j+1))
				if !w.cut[[2]int{i, j}] {
					m.Ready = append(m.Ready, uint64(j+1))
				}
			}
		}
		slices.Sort(m.Nodes)
		m.Minority = 2*len(m.Ready) < len(m.Nodes) || 2*len(m.Ready) == len(m.Nodes) && !slices.Contains(m.Ready, m.Nodes[0])
		c.SetMembers(w.now, m)
	}
}

// write stores a register on a node and sends it to the others.
func (w *testCluster) write(from int, x Write) {
	w.version++
	s := register{x, w.version}
	w.apply(from, s, false)
	for to := range w.nodes {
		if to != from && !w.cut[[2]int{from, to}] && (x.Kind == WriteLedger || rapid.IntRange(0, 9).Draw(w.t, "lost") > 0) {
			delay := int64(rapid.IntRange(0, 4000).Draw(w.t, "delay ms")) * 1e6
			w.wire = append(w.wire, message{to, w.now + delay, s})
		}
	}
}

// apply merges a register: the last writer wins, as in the replica.
func (w *testCluster) apply(node int, s register, restored bool) {
	key := fmt.Sprint(s.w.Kind, s.w.Name)
	if !restored && w.disk[node][key].version >= s.version {
		return
	}
	w.disk[node][key] = s
	c := w.nodes[node]
	switch s.w.Kind {
	case WriteLedger:
		b, err := ParseBeginning(s.w.Value)
		if err != nil {
			w.t.Fatal(err)
		}
		c.SetLedger(w.now, s.w.Tenant, s.w.Name, s.version, b)
	case WriteStatement:
		if !c.HearStatement(w.now, s.w.Tenant, s.w.Name, s.w.Value, restored) {
			w.t.Fatalf("rejected statement %s", s.w.Value)
		}
	}
}

func (w *testCluster) deliver() {
	var later []message
	for _, l := range w.wire {
		if l.at <= w.now {
			w.apply(l.to, l.s, false)
		} else {
			later = append(later, l)
		}
	}
	w.wire = later
}

// restart starts a node again from its disk.
func (w *testCluster) restart(i int, gone map[int]bool) {
	w.nodes[i] = New(Options{Self: uint64(i + 1), Seed: 7})
	w.agents[i] = make(map[string]*boundAgent)
	w.members(gone)
	for _, s := range w.disk[i] {
		w.apply(i, s, true)
	}
	spec := ratelimit.Pool{Name: testPool, CapacityPerSecond: ratelimit.Whole(int64(w.stated))}
	w.nodes[i].SetPool(w.now, "t", testPool, &spec)
}

func (w *testCluster) request(node int, agent string, n int64) bool {
	b := w.agents[node][agent]
	if b == nil {
		b = &boundAgent{a: w.nodes[node].Bind(nil, "t\x00"+agent, w.policy, w.now, nil)}
		b.bucket = ratelimit.NewBucket(w.now, &b.a.Policy().Limit, nil)
		w.agents[node][agent] = b
	}
	b.a.Renew(w.now, &b.bucket, nil)
	l := &b.a.Policy().Limit
	fits := b.bucket.Level(w.now, l, nil) >= n
	ok := b.a.Take(w.now, Draw{Tokens: n, Fits: fits}, nil).OK
	if ok {
		b.bucket.Admit(w.now, l, nil, n)
		w.admitted += n
	}
	return ok
}

// check compares the sum of the parts with the capacity.
func (w *testCluster) check(gone map[int]bool) {
	sum := 0.0
	for i, c := range w.nodes {
		if !gone[i] {
			sum += c.Pool("t", testPool).View(w.now).Part
		}
	}
	if sum > w.stated {
		w.t.Fatalf("after %v s the parts sum to %v of %v", float64(w.now)/float64(second), sum, w.stated)
	}
}

// Statements are lost, delayed and cut off by partitions, nodes restart or leave permanently, and the demand varies
// strongly. The parts of the nodes never exceed the capacity, and the admitted tokens exceed it at most by the allowed
// queue.
func TestPartsOfNodesNeverExceedTheCapacity(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(1, 4).Draw(t, "nodes")
		w := newTestCluster(t, n, 1000)
		gone := make(map[int]bool)
		began := w.now
		for range rapid.IntRange(3, 25).Draw(t, "seconds") {
			busy := make([]int, n)
			for i := range busy {
				busy[i] = rapid.SampledFrom([]int{0, 0, 1, 8}).Draw(t, "busy")
			}
			eventAt := rapid.IntRange(0, 30).Draw(t, "event at")
			for tick := range 10 {
				w.now += second / 10
				w.deliver()
				for i := range w.nodes {
					if gone[i] {
						continue
					}
					for range busy[i] {
						w.request(i, rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "agent"), ratelimit.Token*rapid.Int64Range(1, 20).Draw(t, "tokens"))
					}
				}
				if tick == eventAt {
					w.event(gone)
				}
				w.check(gone)
			}
			for i, c := range w.nodes {
				if gone[i] {
					continue
				}
				for _, x := range append(c.Announce(), c.Tick(w.now)...) {
					w.write(i, x)
				}
				w.check(gone)
			}
		}
		seconds := float64(w.now-began) / float64(second)
		// Each node can empty its bucket once, and again after a restart.
		depth := 1000 * (0.5 + 0.07) * 2
		most := 1000*seconds + float64(n)*depth*(1+float64(w.restarts))
		if got := float64(w.admitted) / ratelimit.Token; got > most {
			t.Fatalf("%v tokens admitted in %v s, at most %v allowed", got, seconds, most)
		}
	})
}

// agreed reports whether all nodes have opened the pool.
func (w *testCluster) agreed() bool {
	return !slices.ContainsFunc(w.nodes, func(c *Controller) bool { return !c.Pool("t", testPool).View(w.now).Settled })
}

func (w *testCluster) event(gone map[int]bool) {
	if w.partialViews && !w.agreed() {
		w.members(gone) // a node that was cut off before it heard of the others is no member
		return
	}
	w.partialViews = false
	i := rapid.IntRange(0, len(w.nodes)-1).Draw(w.t, "node")
	switch rapid.IntRange(0, 4).Draw(w.t, "event") {
	case 0, 1:
		j := rapid.IntRange(0, len(w.nodes)-1).Draw(w.t, "other")
		cut := rapid.Bool().Draw(w.t, "cut")
		w.cut[[2]int{i, j}], w.cut[[2]int{j, i}] = cut, cut
	case 2:
		if !gone[i] {
			w.restart(i, gone)
			w.restarts++
		}
	case 3:
		if len(gone) < len(w.nodes)-1 {
			gone[i] = true
		}
	}
	w.members(gone)
}
