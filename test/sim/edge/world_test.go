package edge

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/edge"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/replicatest"
)

const (
	step     = 10 * time.Millisecond // also the delay of a message
	interval = 10                    // steps between two flushes or reports of a node
	timeout  = 200                   // steps after which an edge node gives up a call
	grace    = time.Minute
	token    = ratelimit.Token
)

var errLost = errors.New("the message was lost")

// fate is what happens to a call.
type fate int

const (
	delivered fate = iota
	refused        // the edge node learns at once that nothing arrived
	requestLost
	answerLost
	delayed // the request arrives after the edge node has given up
)

type fullNode struct {
	*replicatest.Host
	home *edge.Home
	down bool
}

type edgeNode struct {
	*edge.Node
	phase int
	gone  bool
}

type world struct {
	*replicatest.World
	rng    *rand.Rand
	steps  int
	events map[int][]func()
	full   []*fullNode
	edges  []*edgeNode
	fate   func(e *edgeNode, to *fullNode) fate

	maxBuckets, maxNotices int
	residentCells          int // of each full node; 0 is the default
	// By agent.
	admitted, decisions, forwarded, rows map[string]int64
}

func newWorld(t *testing.T, seed uint64, def ratelimit.Policy, tune ...func(*world)) *world {
	w := &world{
		World: replicatest.NewWorld(t, 3, def), rng: replicatest.Seeded(seed), events: map[int][]func(){},
		fate: func(*edgeNode, *fullNode) fate { return delivered }, maxBuckets: 100_000, maxNotices: 100_000,
		admitted: map[string]int64{}, decisions: map[string]int64{}, forwarded: map[string]int64{}, rows: map[string]int64{},
	}
	for _, f := range tune {
		f(w)
	}
	for _, h := range w.Nodes {
		f := &fullNode{Host: h}
		h.Configure(func(o *replica.Options) {
			f.home = edge.NewHome(w.maxNotices)
			o.Features, o.Shards = []func(*replica.Replica){f.home.Attach}, 2
			o.ResidentCells = w.residentCells
		})
		w.full = append(w.full, f)
	}
	w.Settle()
	return w
}

func (w *world) must(err error) {
	w.T.Helper()
	if err != nil {
		w.T.Fatal(err)
	}
}

func (w *world) addresses() (list []edge.Address) {
	for _, f := range w.full {
		list = append(list, edge.Address{Node: f.ID, Name: fmt.Sprint("n", f.ID)})
	}
	return list
}

// start adds edge nodes, and returns when they have loaded everything.
func (w *world) start(n int) []*edgeNode {
	w.T.Helper()
	first := len(w.edges)
	for range n {
		id := w.rng.Uint64() | 1
		e := &edgeNode{phase: w.rng.IntN(interval), Node: edge.NewNode(edge.Options{
			Session: id, Self: edge.Self{Name: fmt.Sprint("e", len(w.edges))}, Grace: grace, MaxBuckets: w.maxBuckets,
			Open: func(store *storage.Store) (*replica.Replica, error) {
				return replica.Open(replica.Options{
					Cluster: "test", Node: crdt.NodeID(id), Run: crdt.Origin(id), Store: store, Default: w.Def, Shards: 2,
				}, w.Now)
			},
		})}
		e.Learn(w.Now, w.addresses())
		w.edges = append(w.edges, e)
	}
	for _, e := range w.edges[first:] {
		for began := w.steps; e.Status().Heard == 0; w.step() {
			if w.steps > began+1000 {
				w.T.Fatal("an edge node does not become ready")
			}
		}
	}
	return w.edges[first:]
}

func (w *world) later(steps int, do func()) {
	w.events[w.steps+steps] = append(w.events[w.steps+steps], do)
}

func (w *world) step() {
	w.Pass(step)
	w.steps++
	for _, do := range w.events[w.steps] {
		do()
	}
	delete(w.events, w.steps)
	for i, f := range w.full {
		if !f.down && (w.steps+3*i)%interval == 0 {
			w.flush(f)
		}
	}
	for _, e := range w.edges {
		if !e.gone && w.steps%interval == e.phase {
			e.Tick(w.Now)
			w.send(e)
		}
	}
}

func (w *world) flush(f *fullNode) {
	w.must(f.home.Tick(w.Now))
	pages := f.Flush().Pages
	if len(pages) == 0 {
		pages = append(pages, f.Peers.IdlePage(w.Now))
	}
	w.later(1, func() {
		for _, peer := range w.full {
			for _, page := range pages {
				if peer == f || peer.down || f.down {
					continue
				}
				if !f.Push(peer.Host, page) {
					peer.Pull(f.Host)
				}
				for _, e := range page.Entries {
					w.countRow(e.Key)
				}
			}
		}
	})
}

func (w *world) countRow(key string) {
	_, rest, _ := strings.Cut(key, "\x00")
	agent, _, _ := strings.Cut(rest, "\x00")
	w.rows[agent]++
}

func (w *world) send(e *edgeNode) {
	for _, c := range e.Due(w.Now) {
		to, request := w.full[c.To.Node-1], c.Report.Append(nil)
		fate := w.fate(e, to)
		if to.down {
			fate = refused
		}
		fail := func() { e.Failed(w.Now, c, errLost) }
		switch fate {
		case refused:
			w.later(1, fail)
		case requestLost:
			w.later(timeout, fail)
		case delayed:
			w.later(timeout, fail)
			w.later(timeout+1+w.rng.IntN(3*timeout), func() { w.answer(to, request) })
		case answerLost:
			w.later(1, func() { w.answer(to, request) })
			w.later(timeout, fail)
		case delivered:
			w.later(1, func() {
				if answer := w.answer(to, request); answer == nil {
					w.later(1, fail)
				} else {
					w.later(1, func() { w.receive(e, c, answer) })
				}
			})
		}
	}
}

func (w *world) answer(f *fullNode, request []byte) []byte {
	m, err := edge.DecodeReport(request)
	w.must(err)
	if f.down {
		return nil
	}
	a, err := f.home.Answer(w.Now, m)
	if err != nil {
		return nil
	}
	for _, c := range m.Changes {
		w.countRow(c.Key)
	}
	a.Members = w.addresses()
	return a.Append(nil)
}

func (w *world) receive(e *edgeNode, c *edge.Call, answer []byte) {
	a, err := edge.DecodeAnswer(answer)
	w.must(err)
	for _, n := range a.Notices {
		w.countRow(n.Key)
	}
	again, err := e.Done(w.Now, c, a)
	w.must(err)
	if again && !e.gone {
		w.send(e)
	}
}

// run passes time, and calls each with every step.
func (w *world) run(d time.Duration, each func()) {
	for range d / step {
		w.step()
		if each != nil {
			each()
		}
	}
}

// take makes a call at an edge node, which forwards it if it may not decide.
func (w *world) take(e *edgeNode, agent string, tokens int64) bool {
	q := request(agent, tokens)
	var out bucket.Outcome
	w.decisions[agent]++
	if e.Decides(w.Now, q) {
		w.must(e.Replica().Buckets.Consume(w.Now, q, &out))
	} else if home := w.full[e.Home().Node-1]; !home.down && w.fate(e, home) == delivered {
		w.must(home.Buckets.Consume(w.Now, q, &out))
		w.forwarded[agent]++
	}
	if out.Decision.Allowed {
		w.admitted[agent] += tokens
	}
	return out.Decision.Allowed
}

// offer makes the calls of one step that arrive at a rate per second, each at a random edge node.
func (w *world) offer(agent string, rate float64) {
	for left := rate*step.Seconds() - w.rng.ExpFloat64(); left > 0; left -= w.rng.ExpFloat64() {
		if e := w.edges[w.rng.IntN(len(w.edges))]; !e.gone {
			w.take(e, agent, 1)
		}
	}
}

// net returns the total of an agent at a full node, in tokens.
func (w *world) net(f *fullNode, agent string) int64 {
	n, _ := f.View(agent).Total.Int64()
	return n / token
}

func (w *world) put(p ratelimit.Policy) {
	_, _, _, err := w.full[0].Config.PutPolicy(w.Now, "default", p, nil)
	w.must(err)
}

// refilling returns a limit with a capacity and a rate per second.
func refilling(name string, capacity int64, rate float64) ratelimit.Policy {
	return ratelimit.Policy{
		Name: name, Capacity: capacity, RefillRate: ratelimit.Whole(int64(math.Ceil(rate * 36000))), IntervalSeconds: ratelimit.Whole(36000),
	}
}

func monthly(name string, capacity int64) ratelimit.Policy {
	p := ratelimit.Policy{Name: name, Capacity: capacity}
	p.Window = &ratelimit.Window{Unit: ratelimit.Monthly}
	return p
}

var ownRule = &ratelimit.Rule{Scope: ratelimit.ScopeAgent}

func request(agent string, tokens int64) *ratelimit.Request {
	return &ratelimit.Request{Tenant: "default", Agent: agent, Tokens: tokens * token}
}
