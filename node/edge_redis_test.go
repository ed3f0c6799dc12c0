package node

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/service/edgenode"
	"github.com/openclaw/clawd/test/faults"
	"github.com/openclaw/clawd/test/virtual"
)

func edgeWithRedis(t *testing.T, o Options) (*Node, *redisConn) {
	t.Helper()
	o.Gateways.Redis = "127.0.0.1:0"
	e := openReady(t, o)
	openTunnel(t, e)
	return e, dialRedis(t, e)
}

// openTunnel opens the connection for forwarded calls. Otherwise the first command opens it, and
// rightly gets TRYAGAIN if a busy machine takes longer than reportTimeout.
func openTunnel(t *testing.T, e *Node) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "/livez", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "the tunnel to the home is open", func() bool {
		response, err := e.edge.Calls.RoundTrip(edgenode.Addressed(request, *e.edge.State.Home()))
		return err == nil && response.Body.Close() == nil
	})
}

func TestAnEdgeNodeDecidesThrottlesAndForwardsTheStore(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		full := openReady(t, withRedis(t, "a"))
		e, c := edgeWithRedis(t, asEdge(t, "e", full))
		c.expect(`
		PING -> PONG
		CL.THROTTLE k 99 1 86400 60 -> [0 100 40 -1 …
		CL.THROTTLE k 99 1 86400 60 -> [1 100 40 …
	`)
		if n := forwardedBy(t, e); n != 0 {
			t.Errorf("%d commands were forwarded", n)
		}
		c.expect(`
		CL.THROTTLE k 99 1 86400 0 -> [0 100 40 -1 …
		CL.THROTTLE k 99 1 86400 101 -> [1 100 40 -1 …
		CL.THROTTLE k 99 1 86400 -30 -> [0 100 70 -1 …
		CL.THROTTLE k 99 1 86400 70 -> [0 100 0 -1 …
		DEL k -> 1
		CL.THROTTLE k 99 1 86400 100 -> [0 100 0 -1 …
		SELECT 2 -> OK
		SET a x -> OK
		WAIT 0 0 -> 0
		MULTI -> OK
		INCR n -> QUEUED
		GET a -> QUEUED
		INCR a -> QUEUED
		EXEC -> [1 x -ERR…
		MULTI -> OK
		INCR n -> QUEUED
		HSET h f v -> -ERR unknown command…
		EXEC -> -EXECABORT…
	`)
		c.eval("2", "return redis.call('INCR', KEYS[1])", "n")
		dialRedis(t, full).expect("GET a -> nil\nSELECT 2 -> OK\nMGET a n -> [x 2]")
		c.expect("HELLO 3 -> [server clawd…")
		_, _ = io.WriteString(c, redisCommand("GET", "missing"))
		if line, err := c.r.ReadString('\n'); line != "_\r\n" {
			t.Errorf("RESP3 has the null %q, %v", line, err)
		}
	})
}

func TestAnEdgeNodeKeepsTheOrderOfPipelinedCommands(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		e, c := edgeWithRedis(t, asEdge(t, "e", openReady(t, peered(t, "a"))))
		var commands strings.Builder
		var want []string
		add := func(reply string, args ...string) {
			commands.WriteString(redisCommand(args...))
			want = append(want, reply)
		}
		const increments = 2000
		for i := range increments {
			add(fmt.Sprint(i+1), "INCR", "n")
			if i%100 == 0 {
				add("PONG", "PING")
				add("[0 2 1 -1 1]", "CL.THROTTLE", fmt.Sprint("k", i), "1", "1", "1")
				add("[1 2 2 -1 0]", "CL.THROTTLE", fmt.Sprint("too-many", i), "1", "1", "1", "3")
			}
		}
		large := strings.Repeat("v", wire.MaxValueBytes)
		add("OK", "SET", "large", large)
		for range 3 {
			add(large, "GET", "large")
		}
		add("OK", "MULTI")
		add("QUEUED", "SET", "one", large)
		add("QUEUED", "SET", "two", large)
		add("[OK OK]", "EXEC")
		add(large, "GET", "two")
		go func() { _, _ = io.WriteString(c, commands.String()+"*1\r\nwrong\r\n") }()
		for i, reply := range want {
			if got := c.reply(); got != reply {
				t.Fatalf("reply %d is %.80s, want %.80s", i, got, reply)
			}
		}
		if got := c.reply(); !strings.Contains(got, "Protocol error") {
			t.Errorf("the last reply is %.80s", got)
		}
		if n := forwardedBy(t, e); n > increments/10 {
			t.Errorf("%d requests for %d commands that were sent together", n, increments)
		}
	})
}

func TestTheHomeAppliesTheKeyOfAClientOfRedis(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		full := openReady(t, peered(t, "a"))
		admin := full.admin(t, firstKey(t, full).Key)
		key, err := full.service.Admin.CreateAPIKey(t.Context(), admin, wire.NewAPIKey{Role: "consumer", Agents: "mine", KVPrefix: "mine/"})
		if err != nil {
			t.Fatal(err)
		}
		_, c := edgeWithRedis(t, asEdge(t, "e", full))
		c.expect(`
		GET mine/a -> -NOAUTH…
		AUTH ` + key.Key + ` -> OK
		SET mine/a x -> OK
		SET other/a x -> -NOPERM…
		CL.THROTTLE other 1 1 1 -> -NOPERM…
	`)
		if _, err := full.service.Admin.RevokeAPIKey(t.Context(), admin, key.ID); err != nil {
			t.Fatal(err)
		}
		if got := c.do("GET mine/a"); got == "x" { // the edge node may have closed the connection
			t.Error("a revoked key still reads")
		}
	})
}

func TestAClientOfRedisOutlivesTheHomeOfItsEdgeNode(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		e, c := edgeWithRedis(t, asEdge(t, "e", nodes...))
		var home *Node
		eventually(t, "two replicas have the write", func() bool { // the edge node may still move to a home that it prefers
			c, home = dialRedis(t, e), nodes[slices.IndexFunc(nodes, func(n *Node) bool { return n.Name() == e.edge.State.Home().Name })]
			return c.do("SET a x") == "OK" && c.do("WAIT 2 0") == "2" && home.Name() == e.edge.State.Home().Name
		})
		closeNode(t, home)
		eventually(t, "another home answers", func() bool { return dialRedis(t, e).do("GET a") == "x" })
		c.expect(`
		GET a -> x
		WAIT 1 0 -> -ERR earlier commands of this connection have gone to another full node…
	`)
	})
}

func TestACutOffEdgeNodeThrottlesAndRefusesTheStore(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		links, o := faults.NewNetwork(testNetwork), peered(t, "a")
		o.Network = links.Host("a")
		o = asEdge(t, "e", openReady(t, o))
		o.Network = links.Host("e")
		e, c := edgeWithRedis(t, o)
		links.Cut("a", "e")
		eventually(t, "the edge node is degraded", func() bool { return e.health.IsDegraded(health.ReasonAlone) })
		c.expect(`
		CL.THROTTLE k 1 1 1 -> [0 2 1 -1 1]
		INCR n -> -TRYAGAIN…
		MULTI -> OK
		INCR n -> QUEUED
		EXEC -> -TRYAGAIN…
	`)
		links.Heal()
		eventually(t, "the store answers", func() bool { return c.do("GET n") == "nil" })
	})
}

func TestAForwardedWaitDoesNotKeepTheHomeFromStopping(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := withRedis(t, "a")
		o.DrainTimeout = 40 * time.Second // a WAIT may last a minute
		full := openReady(t, o)
		_, c := edgeWithRedis(t, asEdge(t, "e", full))
		_, _ = io.WriteString(c, redisCommand("SET", "a", "x")+redisCommand("WAIT", "5", "0"))
		atHome := dialRedis(t, full)
		eventually(t, "the home has the commands", func() bool { return atHome.do("GET a") == "x" })
		closeNode(t, full)
		if got := c.reply() + " " + c.reply(); got != "OK 0" {
			t.Errorf("the replies are %s", got)
		}
	})
}
