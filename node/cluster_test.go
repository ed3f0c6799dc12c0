package node

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/faults"
	"github.com/openclaw/clawd/test/process"
	"github.com/openclaw/clawd/test/virtual"
)

func TestMain(m *testing.M) {
	// A node paces the garbage collector by the live heap, which here is that of all nodes together. The collector would take 40 %
	// of the time of these tests.
	if os.Getenv("GOGC") == "" {
		_ = os.Setenv("GOGC", "200") // fails only for an invalid name
		debug.SetGCPercent(200)
	}
	if virtual.IsActive() {
		testNetwork = faults.Loopback()
		http.DefaultTransport.(*http.Transport).DialContext = dialContext
	}
	// The shutdown of memberlist does not wait for a probe, which ends with its own timeout.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode"))
}

// peered returns the options of a test node: loopback, free ports, its own directory, and short internal intervals. Gossip
// keeps its default, because on a busy machine a shorter probe declares live nodes failed.
func peered(t *testing.T, name string, join ...*Node) Options {
	t.Helper()
	o := Options{
		Name: name, DataDir: t.TempDir(), Network: testNetwork, user: user{inMemory: virtual.IsActive()},
		HTTPAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0",
		FlushInterval: 20 * time.Millisecond, PullInterval: 100 * time.Millisecond,
		DrainTimeout: patience,
		tuning: tuning{
			idleInterval: 50 * time.Millisecond, tickInterval: 50 * time.Millisecond,
			joinInterval: 100 * time.Millisecond,
			releaseAfter: 2 * time.Second, drainNotice: 50 * time.Millisecond,
			disk: storage.DiskLimits{Low: 1e-9, Critical: 1e-9, BallastBytes: -1},
		},
	}
	if testing.Verbose() && os.Getenv("CLAWD_TEST_LOG") != "" {
		o.Logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug})).With("node", name)
	}
	for _, n := range join {
		o.Join = append(o.Join, n.GossipAddr())
	}
	return o
}

// open starts a node and closes it with the test.
func open(t *testing.T, o Options) *Node {
	t.Helper()
	o.GossipAddr = reserved(t, o.GossipAddr)
	o.PeerAddr = reserved(t, o.PeerAddr)
	n, err := Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(context.Background()); err != nil {
			t.Errorf("close %s: %v", n.Name(), err)
		}
	})
	return n
}

// reserved replaces port 0 with a port that stays reserved after its node has stopped. Otherwise another socket could take it
// before the test uses it again, or the node's peers could find a node of another test there.
func reserved(t *testing.T, addr string) string {
	t.Helper()
	if addr != "127.0.0.1:0" {
		return addr
	}
	if virtual.IsActive() { // The network in memory draws no port twice.
		l, err := testNetwork.Listen(t.Context(), addr)
		if err != nil {
			t.Fatal(err)
		}
		_ = l.Close()
		return l.Addr().String()
	}
	addr, err := process.FreeAddr()
	if err != nil {
		t.Fatal(err)
	}
	return addr
}

func closeNode(t *testing.T, n *Node) {
	t.Helper()
	if err := n.Close(context.Background()); err != nil {
		t.Fatalf("close %s: %v", n.Name(), err)
	}
}

// patience bounds waits that take moments on an idle machine.
const patience = 2 * time.Minute

// eventually polls until ok is true.
func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	deadline := time.NewTimer(patience)
	defer deadline.Stop()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for !ok() {
		select {
		case <-deadline.C:
			t.Fatalf("not within %v: %s", patience, what)
		case <-tick.C:
		}
	}
}

func waitReady(t *testing.T, nodes ...*Node) {
	t.Helper()
	for _, n := range nodes {
		select {
		case <-n.Ready():
		case <-time.After(patience):
			t.Fatalf("%s is not ready", n.Name())
		}
	}
}

// trio is three nodes that see each other.
func trio(t *testing.T) []*Node {
	t.Helper()
	a := open(t, peered(t, "a"))
	b := open(t, peered(t, "b", a))
	c := open(t, peered(t, "c", a))
	nodes := []*Node{a, b, c}
	waitReady(t, nodes...)
	meet(t, nodes...)
	return nodes
}

// asPeer is the node as its peers know it.
func (n *Node) asPeer() membership.Member {
	return membership.Member{Node: n.id.node, Name: n.id.name, Run: n.id.run, Peer: n.PeerAddr()}
}

// meet waits until each node sees all the others.
func meet(t *testing.T, nodes ...*Node) {
	t.Helper()
	for _, n := range nodes {
		eventually(t, n.Name()+" sees all the others", func() bool {
			alive, _ := n.peers.Count()
			return alive == len(nodes)-1
		})
	}
}

// call makes one request of the API and decodes its answer.
func call[T any](t *testing.T, method, addr, path string, body any) (status int, answer T) {
	t.Helper()
	var content io.Reader
	if body != nil {
		b, err := json.Marshal(body)
		if err != nil {
			t.Fatal(err)
		}
		content = bytes.NewReader(b)
	}
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+addr+path, content)
	if err != nil {
		t.Fatal(err)
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := testClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	if len(text) > 0 {
		if err := json.Unmarshal(text, &answer); err != nil {
			t.Fatalf("%s %s: %v in %s", method, path, err, text)
		}
	}
	return resp.StatusCode, answer
}

// testClient keeps no connection, which would be a leak between tests.
var testClient = &http.Client{Transport: &http.Transport{DialContext: dialContext, DisableKeepAlives: true}, Timeout: patience}

func consume(t *testing.T, n *Node, agent string, tokens int64) bool {
	t.Helper()
	status, d := call[wire.Decision](t, http.MethodPost, n.HTTPAddr(), "/v1/agents/"+agent+"/consume", map[string]int64{"tokens": tokens})
	if status != http.StatusOK && status != http.StatusTooManyRequests {
		t.Fatalf("consume on %s answered %d", n.Name(), status)
	}
	return d.Allowed
}

func consumed(t *testing.T, n *Node, agent string) uint64 {
	t.Helper()
	status, a := call[wire.Agent](t, http.MethodGet, n.HTTPAddr(), "/v1/agents/"+agent, nil)
	if status != http.StatusOK {
		t.Fatalf("explain on %s answered %d", n.Name(), status)
	}
	return a.Consumed
}

// settle waits until a node has stored all its changes, including rows of peers.
func settle(t *testing.T, n *Node) {
	t.Helper()
	n.replica.Node.RequestFull()
	now := n.replica.Node.Durable()
	eventually(t, n.Name()+" flushes", func() bool { return n.replica.Node.Durable() >= now+2 })
}

// agree waits until all nodes know the same, and compares their digests.
func agree(t *testing.T, nodes ...*Node) {
	t.Helper()
	for _, n := range nodes {
		settle(t, n)
	}
	eventually(t, "equal vectors and digests", func() bool {
		var first *antientropy.Digest
		for _, n := range nodes {
			d, err := n.replica.Peers.Digest(n.now())
			if err != nil {
				t.Fatal(err)
			}
			if first = cmp.Or(first, d); !maps.Equal(d.Vector, first.Vector) || !slices.Equal(d.Buckets, first.Buckets) {
				return false
			}
		}
		return true
	})
}

func TestConsumptionIsSeenByAllWithinASecond(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		for i, n := range nodes {
			agent := fmt.Sprintf("agent-%d", i)
			if !consume(t, n, agent, 100) {
				t.Fatalf("%s denied the first call of an agent", n.Name())
			}
			// A busy machine may be late, but not each time.
			took, began := time.Hour, time.Now()
			for total := uint64(100); took > time.Second && time.Since(began) < patience && total < 900; total += 10 {
				asked := time.Now()
				for _, other := range nodes {
					eventually(t, other.Name()+" sees it", func() bool { return consumed(t, other, agent) == total })
				}
				told := time.Now()
				for _, other := range nodes { // the time of the requests is not propagation delay
					consumed(t, other, agent)
				}
				took = told.Sub(asked) - time.Since(told)
				if !consume(t, n, agent, 10) {
					t.Fatalf("%s denied", n.Name())
				}
			}
			if took > time.Second {
				t.Errorf("consumption on %s was seen by all after %v at best, want 1 s", n.Name(), took)
			}
		}
		for _, n := range nodes {
			if s := n.replica.Stats(n.now()); s.Buckets.Merged < 2 {
				t.Errorf("%s merged %d rows: it did not learn by syncing", n.Name(), s.Buckets.Merged)
			}
		}
	})
}

func TestQuietNodesHaveEqualTotalsAndDigests(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		const agents = 50
		want := make(map[string]uint64)
		for i := range 600 {
			agent := fmt.Sprintf("agent-%d", i%agents)
			if consume(t, nodes[i%3], agent, int64(i%7+1)) {
				want[agent] += uint64(i%7 + 1)
			}
		}
		agree(t, nodes...)
		for agent, sum := range want {
			for _, n := range nodes {
				if got := consumed(t, n, agent); got != sum {
					t.Errorf("%s says %s consumed %d, want %d", n.Name(), agent, got, sum)
				}
			}
		}
	})
}

func TestAFourthNodeJoinsEmptyAndServesTheSameTotals(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		for i, n := range nodes {
			consume(t, n, "early", int64(10*(i+1)))
		}
		agree(t, nodes...)
		d := open(t, peered(t, "d", nodes[1]))
		waitReady(t, d)
		if got := consumed(t, d, "early"); got != 60 {
			t.Errorf("a node that is ready says %d were consumed, want 60", got)
		}
		consume(t, d, "early", 5)
		nodes = append(nodes, d)
		meet(t, nodes...)
		agree(t, nodes...)
		for _, n := range nodes {
			if got := consumed(t, n, "early"); got != 65 {
				t.Errorf("%s says %d, want 65", n.Name(), got)
			}
		}
	})
}

func TestANodeThatLeavesReleasesItsShareAtOnce(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		consume(t, nodes[2], "x", 1)
		agree(t, nodes...)
		closeNode(t, nodes[2])
		for _, n := range nodes[:2] {
			eventually(t, n.Name()+" releases the share", func() bool {
				m := memberNamed(t, n, "c")
				return m.State == replication.PeerLeft && m.Released
			})
		}
	})
}

func memberNamed(t *testing.T, n *Node, name string) replication.MemberInfo {
	t.Helper()
	for _, m := range n.replica.Peers.Members(n.now()) {
		if m.Name == name {
			return m
		}
	}
	t.Fatalf("%s does not know %s", n.Name(), name)
	return replication.MemberInfo{}
}

func TestAFailedNodesShareIsReleasedByTheMajorityOnly(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		world := faults.NewNetwork(testNetwork)
		var nodes []*Node
		for _, name := range []string{"a", "b", "c"} {
			o := peered(t, name, nodes...)
			o.Network = world.Host(name)
			nodes = append(nodes, open(t, o))
		}
		waitReady(t, nodes...)
		meet(t, nodes...)
		world.Isolate("c", "a", "b")
		for _, n := range nodes[:2] {
			eventually(t, n.Name()+" releases the share", func() bool {
				m := memberNamed(t, n, "c")
				return m.State == replication.PeerFailed && m.Released
			})
		}
		eventually(t, "c sees that it is alone", func() bool { return nodes[2].health.IsDegraded(health.ReasonAlone) })
		for _, name := range []string{"a", "b"} {
			if memberNamed(t, nodes[2], name).Released {
				t.Errorf("the minority released the share of %s", name)
			}
		}
		if !consume(t, nodes[2], "lonely", 3) || !consume(t, nodes[0], "many", 4) {
			t.Error("a node denied although there was enough on either side")
		}
		world.Heal()
		agree(t, nodes...)
		for _, n := range nodes {
			if l, m := consumed(t, n, "lonely"), consumed(t, n, "many"); l != 3 || m != 4 {
				t.Errorf("%s says %d and %d after the heal, want 3 and 4", n.Name(), l, m)
			}
		}
		meet(t, nodes...)
		eventually(t, "c is no longer degraded", func() bool { return !nodes[2].health.IsDegraded(health.ReasonAlone) })
	})
}

func TestARestartKeepsTotals(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, peered(t, "a"))
		o := peered(t, "b", a)
		b := open(t, o)
		waitReady(t, a, b)
		consume(t, b, "x", 7)
		consume(t, a, "x", 1)
		closeNode(t, b)
		consume(t, a, "x", 2)
		settle(t, a)

		b = open(t, o)
		waitReady(t, b)
		if got := consumed(t, b, "x"); got != 10 {
			t.Errorf("a node that came back and is ready says %d, want 10", got)
		}
		consume(t, b, "x", 5)
		meet(t, a, b)
		agree(t, a, b)
		if got := consumed(t, a, "x"); got != 15 {
			t.Errorf("its peer says %d, want 15", got)
		}
	})
}

func TestANodeOfAnotherClusterIsRefused(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, peered(t, "a"))
		o := peered(t, "b", a)
		o.Cluster = "other"
		o.SyncWait = 300 * time.Millisecond
		b := open(t, o)
		waitReady(t, a, b)
		consume(t, a, "x", 3)
		if alive, _ := b.peers.Count(); alive != 0 {
			t.Error("a node of another cluster was taken as a peer")
		}
		page := b.replica.Peers.IdlePage(b.now())
		if err := push(t, a, a, peering.Frames(page)[0]); err == nil {
			t.Error("a page of another cluster was taken")
		}
		if got := consumed(t, b, "x"); got != 0 {
			t.Errorf("a node of another cluster learnt of %d tokens", got)
		}
	})
}
