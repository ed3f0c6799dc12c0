package node

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/net/fastpath"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/virtual"
)

func TestAnAgentCannotUndoItsLimit(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		key := g.bound(access.Agent).Key
		const limit = `"policy":{"capacity":1000000,"refill_rate":1,"interval_seconds":1}`
		var held wire.Hold
		g.expect(http.StatusCreated, "POST", "/v1/agents/mine/reservations", `{"tokens":1}`, key, &held)
		otherHold := hold.NewID(time.Now().UnixMilli(), 1, 1).String()
		for _, c := range [][2]string{
			{"/v1/agents/mine/consume", `{` + limit + `}`},
			{"/v1/consume", `{"checks":[{"agent":"mine",` + limit + `}]}`},
			{"/v1/consume", `{"checks":[{"agent":"mine"},{"agent":"other"}]}`},
			{"/v1/agents/mine/reservations", `{"tokens":1,` + limit + `}`},
			{"/v1/agents/mine/reservations", `{"tokens":1,"sidecar":true}`}, // it could not settle the hold, so no bill would have the call
			{"/v1/agents/min%65x%2F..%2Fother/refund", `{"tokens":1}`},
			{"/v1/usage", `{"events":[{"event_id":"a","agent":"mine","model":"m"},{"event_id":"b","agent":"other","model":"m"}]}`},
			// Only the first event with an ID is billed, and a sidecar reports under the ID of its hold.
			{"/v1/usage", `{"event_id":"` + otherHold + `","agent":"mine","model":"m"}`},
			{"/v1/reservations/" + held.ID + "/settle", `{"usage":{"event_id":"` + otherHold + `","model":"m","input_tokens":1}}`},
		} {
			http.DefaultClient.CloseIdleConnections() // a new connection begins on the fast path
			if status, text := g.call("POST", c[0], c[1], key); status != http.StatusForbidden {
				t.Errorf("%s %s: %d %s", c[0], c[1], status, text)
			}
		}
	})
}

func TestOnlyTheSidecarEndsItsHold(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		arrived, release := make(chan struct{}), make(chan struct{})
		g := withAllListeners(t, func(w http.ResponseWriter, r *http.Request) {
			close(arrived)
			<-release
			answerAsModel(w, r)
		})
		key := g.bound(access.Agent).Key
		var call sync.WaitGroup
		defer call.Wait()
		defer close(release)
		call.Go(func() { gatewayMatrix["sidecar"]["model"].do(g, key, "mine") })
		<-arrived
		var open wire.HoldList
		g.expect(http.StatusOK, "GET", "/v1/agents/mine/reservations", "", key, &open)
		path := "/v1/reservations/" + open.Holds[0].ID
		for _, key := range []string{key, g.key(foreign, access.Consumer)} {
			g.expect(http.StatusForbidden, "DELETE", path, "", key, nil)
			g.expect(http.StatusForbidden, "POST", path+"/settle", `{"tokens":0}`, key, nil)
			g.expect(http.StatusForbidden, "POST", path+"/settle", `{"tokens":0,"agent":"mine"}`, key, nil)
			g.expect(http.StatusForbidden, "POST", "/v1/usage", `{"event_id":"`+open.Holds[0].ID+`","agent":"mine","model":"m"}`, key, nil)
			envoy := dialEnvoy(t, g.node)
			envoy.key = key
			envoy.expect("+0 clawd.settle=" + open.Holds[0].ID + " -> PermissionDenied")
		}
	})
}

func TestASharedBatchDefersOnlyTheChecksThatFail(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		var out struct {
			Results []wire.SharedDecision `json:"results"`
		}
		const batch = `{"shared":true,"checks":[{"agent":"other"},{"agent":"mine"},{"agent":"mine","tokens":1000000000}]}`
		g.expect(http.StatusOK, "POST", "/v1/consume", batch, g.bound(access.Agent).Key, &out)
		for i, passes := range []bool{false, true, false} {
			if got := out.Results[i]; got.Allowed != passes || got.Deferred == passes {
				t.Errorf("check %d: %+v", i, got)
			}
		}
	})
}

func TestAnAgentCannotEndAHoldOfEnvoy(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := withAllListeners(t, answerAsModel)
		importEnvoy(t, g.node, foreign, tenAMinute)
		envoy := dialEnvoy(t, g.node)
		envoy.key = g.key(foreign, access.Consumer)
		envoy.expect("u=a clawd.hold=h +5 -> ok 5/10…")
		g.expect(http.StatusForbidden, "DELETE", "/v1/reservations/"+envoy.hold, "", g.key(foreign, access.Agent), nil)
		envoy.expect("+1 clawd.settle=" + envoy.hold + " -> ok 0")
	})
}

func TestAScopedSettlementStaysOnTheFastPath(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		key := g.bound(access.Agent).Key
		handler, err := api.NewFastPath(api.Options{Public: g.node.public(), Gate: g.node.guard})
		if err != nil {
			t.Fatal(err)
		}
		for agent, want := range map[string]bool{"mine": true, "other": false} {
			var held wire.Hold
			g.expect(http.StatusCreated, "POST", "/v1/agents/"+agent+"/reservations", `{"tokens":1}`, g.key(foreign, access.Consumer), &held)
			req := fastpath.Request{
				Path: []byte("/v1/reservations/" + held.ID + "/settle"), Body: []byte(`{"tokens":1}`), Authorization: []byte("Bearer " + key),
			}
			if out, answered := handler.Answer(t.Context(), &req, nil); answered != want {
				t.Errorf("%s: answered %v: %s", agent, answered, out)
			}
		}
	})
}

func TestListingsAndStreamsKeepToTheScope(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := gatedOn(t, withRedis(t, "a"))
		admin := g.key(foreign, access.TenantAdmin)
		for _, name := range []string{"a", "a1x", "a2", "a3x", "b", "m", "m1", "z"} {
			g.expect(http.StatusOK, "POST", "/v1/agents/"+name+"/consume", "", admin, nil)
		}
		key := g.issue(foreign, wire.NewAPIKey{Role: "agent", Agents: wire.PatternsOf("m*", "a*x", "m1"), KVPrefix: "mine/"}).Key
		var names []string
		for page := (wire.AgentList{}); names == nil || page.Next != ""; {
			after := page.Next
			page = wire.AgentList{}
			g.expect(http.StatusOK, "GET", "/v1/agents?limit=1&after="+after, "", key, &page)
			names = append(names, page.Agents[0].Agent)
		}
		if want := []string{"a1x", "a3x", "m", "m1"}; !slices.Equal(names, want) {
			t.Errorf("listed %q", names)
		}

		req, err := http.NewRequestWithContext(t.Context(), "GET", "http://"+g.node.HTTPAddr()+"/v1/kv?watch=1", nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Authorization", "Bearer "+key)
		stream, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer stream.Body.Close()
		for _, name := range []string{"marker", "mine%2Fa"} {
			g.expect(http.StatusCreated, "PUT", "/v1/kv/"+name, "1", admin, nil)
		}
		for lines := bufio.NewScanner(stream.Body); !strings.Contains(lines.Text(), "mine/a"); {
			if !lines.Scan() || strings.Contains(lines.Text(), "marker") {
				t.Fatalf("the stream has %q: %v", lines.Text(), lines.Err())
			}
		}
		g.expect(http.StatusForbidden, "GET", "/v1/kv?watch=1&prefix=ma", "", key, nil)
		dialRedis(t, g.node).expect("AUTH " + key + " -> OK\nSCAN 0 -> [0 [mine/a]]\nSCAN 0 MATCH m*a* -> [0 [mine/a]]")
	})
}

func TestOnlyNodesWriteReservedKeys(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := gatedOn(t, withRedis(t, "a"))
		if _, err := g.node.service.Store.PutKey(t.Context(), api.Put{Tenant: own, Key: wire.WarningPrefix + "a"}); err != nil {
			t.Fatal(err)
		}
		key, admin, path := g.key(own, access.Consumer), g.key(own, access.Admin), "/v1/kv/clawd%2Fwarnings%2Fa"
		g.expect(http.StatusForbidden, "PUT", path, "1", admin, nil)
		g.expect(http.StatusForbidden, "POST", path+"/increment", "", admin, nil)
		g.expect(http.StatusForbidden, "POST", "/v1/kv", `{"operations":[{"op":"put","key":"clawd/a","value":""}]}`, admin, nil)
		g.expect(http.StatusForbidden, "DELETE", path, "", key, nil)
		dialRedis(t, g.node).expect("AUTH " + key + ` -> OK
		SET clawd/a 1 -> -NOPERM…
		EXPIRE clawd/warnings/a 0 -> -NOPERM…
		EXISTS clawd/warnings/a clawd/a clawd/warnings/a -> 2`)
		g.expect(http.StatusNoContent, "DELETE", path, "", admin, nil)
	})
}

func TestAKeyInThePlaceOfANameStaysSecret(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var log lockedBuffer
		o := peered(t, "a")
		o.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		g := gatedOn(t, o)
		admin, leaked := g.key("default", access.Admin), g.key(own, access.Consumer)
		var seen []string
		for route := range matrix {
			method, path, _ := strings.Cut(route, " ")
			if start := strings.Index(path, "{"); start >= 0 && method != "GET" {
				_, text := g.call(method, path[:start]+leaked+path[strings.Index(path, "}")+1:], `{"`+leaked+`":1}`, admin)
				seen = append(seen, text)
			}
		}
		g.node.log.With("a", leaked).Warn(leaked, "error", fmt.Errorf("agent %q", leaked), slog.Group("g", "list", []string{leaked}))
		g.expect(http.StatusNoContent, "DELETE", "/v1/keys/"+leaked, "", admin, nil)
		g.expect(http.StatusUnauthorized, "GET", "/v1/whoami", "", leaked, nil)
		_, audit := g.call("GET", "/v1/audit", "", admin)
		for _, text := range append(seen, audit, string(log.Bytes())) {
			if i := strings.Index(text, leaked[21:41]); i >= 0 {
				t.Errorf("the secret follows %q", text[max(i-200, 0):i])
			}
		}
	})
}

// begin sends the beginning of a request on a connection of its own.
func (g *gated) begin(addr, request string) net.Conn {
	g.t.Helper()
	c, err := dialTCP(addr)
	if err != nil {
		g.t.Fatal(err)
	}
	g.t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(patience))
	if _, err := io.WriteString(c, request); err != nil {
		g.t.Fatal(err)
	}
	return c
}

func TestOpenCallsEndWithTheirKey(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := withAllListeners(t, answerAsModel)
		admin, key := g.key(own, access.TenantAdmin), g.keys[own+"/consumer"]
		g.expect(http.StatusCreated, "PUT", "/v1/policies/all", `{"match":"*","capacity":1,"refill_rate":1,"interval_seconds":55}`, admin, nil)
		post := func(path, key, rest string) net.Conn {
			return g.begin(g.node.HTTPAddr(), "POST "+path+" HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer "+key+"\r\n"+rest+"\r\n")
		}
		for _, agent := range []string{"a", "stopped"} {
			g.expect(http.StatusOK, "POST", "/v1/agents/"+agent+"/consume", "", admin, nil)
		}
		feedback := post("/v1/feedback", key.Key, "Content-Type: application/x-ndjson\r\nTransfer-Encoding: chunked\r\n")
		waiting, stopped := post("/v1/agents/a/consume?wait_ms=60000", key.Key, ""), post("/v1/agents/stopped/consume?wait_ms=60000", admin, "")
		idle := dialRedis(t, g.node)
		idle.expect("AUTH " + key.Key + " -> OK")
		eventually(t, "both calls wait", func() bool { n, _ := g.node.service.WaitingCalls(); return n == 2 })
		g.expect(http.StatusNoContent, "DELETE", "/v1/keys/"+key.ID, "", admin, nil)
		g.expect(http.StatusOK, "POST", "/v1/agents/stopped/stop", "", admin, nil)
		for c, want := range map[net.Conn]string{feedback: "401", waiting: "401", stopped: "429"} {
			if line, err := bufio.NewReader(c).ReadString('\n'); !strings.Contains(line, want) {
				t.Errorf("got %q, want %s: %v", line, want, err)
			}
		}
		if got := idle.reply(); got != "EOF" {
			t.Errorf("the idle connection: %s", got)
		}
	})
}

func TestTheCheckPortAllowsNoRequestWithoutAKey(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := withAllListeners(t, answerAsModel)
		c := g.begin(g.node.Gateways().Check, "OPTIONS * HTTP/1.1\r\nHost: x\r\nX-Clawd-Agent: a\r\n\r\n")
		if line, err := bufio.NewReader(c).ReadString('\n'); !strings.Contains(line, "401") {
			t.Errorf("got %q: %v", line, err)
		}
	})
}

func TestRedisTenantsHaveShares(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := withRedis(t, "a")
		o.MaxConnections, o.MaxConnectionsPerAddress, o.MaxHeldBytes = 40, 40, 16<<20
		g := gatedOn(t, o)
		dial := func(tenant string) (*redisConn, bool) {
			c := dialRedis(t, g.node)
			return c, c.do("AUTH "+g.key(tenant, access.Consumer)) == "OK"
		}
		var busy []*redisConn
		for c, ok := dial(foreign); ok; c, ok = dial(foreign) {
			busy = append(busy, c)
		}
		quiet, ok := dial(own)
		if len(busy) != 20 || !ok {
			t.Fatalf("one tenant has %d connections, and the other is served: %v", len(busy), ok)
		}
		for _, c := range []*redisConn{busy[0], quiet} {
			c.expect("SET a 1 -> OK\nSET b 1 -> OK")
		}
		cursor := strings.Fields(strings.Trim(quiet.do("SCAN 0 COUNT 1"), "[]"))[0]
		for range 1100 {
			busy[0].do("SCAN 0 COUNT 1")
		}
		quiet.expect("SCAN " + cursor + " -> [0 [b]]")
		refused := make(chan string, len(busy))
		for _, c := range busy[:6] { // four of these would fill all large buffers
			_, _ = io.WriteString(c, "*2\r\n$4\r\nECHO\r\n$1000000\r\n")
			go func() { line, _ := c.r.ReadString('\n'); refused <- line }()
		}
		<-refused
		<-refused
		quiet.expect("SET large " + strings.Repeat("x", 500_000) + " -> OK")
	})
}

func TestOneTenantCannotTakeAllCallsOfTheSidecar(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const places = 20
		arrived, release := make(chan struct{}, places), make(chan struct{})
		g := withAllListeners(t, func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/slow" {
				arrived <- struct{}{}
				<-release
			}
		}, func(o *Options) { o.MaxConnections, o.MaxConnectionsPerAddress = places, places })
		defer close(release)
		addr := g.node.Gateways().Sidecar.Addr
		for range places / 2 {
			g.begin(addr, "GET /search/slow HTTP/1.1\r\nHost: x\r\nX-Clawd-Key: "+g.key(foreign, access.Consumer)+"\r\n\r\n")
			<-arrived
		}
		for tenant, want := range map[string]int{foreign: http.StatusServiceUnavailable, own: http.StatusOK} {
			if got := statusFor(t, "GET", "http://"+addr+"/search/q", "", "", "X-Clawd-Key", g.key(tenant, access.Consumer)); got != want {
				t.Errorf("%s: %d", tenant, got)
			}
		}
	})
}

func TestEachKeyOfACommandCountsAsARequest(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := gatedOn(t, withRedis(t, "a"))
		for _, tenant := range []string{own, foreign} {
			const quota = `{"quota":{"requests_per_second":10}}`
			g.expect(http.StatusCreated, "PUT", "/v1/tenants/"+tenant, quota, g.key("default", access.Admin), nil)
		}
		c := dialRedis(t, g.node)
		c.expect("AUTH " + g.key(own, access.Consumer) + " -> OK\nDEL" + strings.Repeat(" a", 5000) + " -> 0\nGET a -> -ERR tenant…")
		batch := `{"operations":[` + strings.Repeat(`{"op":"get","key":"a"},`, 499) + `{"op":"get","key":"a"}]}`
		g.expect(http.StatusOK, "POST", "/v1/kv", batch, g.key(foreign, access.Consumer), nil)
		g.expect(http.StatusTooManyRequests, "GET", "/v1/kv/a", "", g.key(foreign, access.Consumer), nil)
	})
}

// BenchmarkScopedKey reports the median time of a consume call with a key of role agent, as a multiple of that with a key without
// a scope. It calls the handler without a socket, whose system calls would hide the difference, and alternates between the keys.
func BenchmarkScopedKey(b *testing.B) {
	n, err := Open(b.Context(), Options{DataDir: b.TempDir(), HTTPAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0"})
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = n.Close(b.Context()) }()
	<-n.Ready()
	by, _ := n.guard.Identify(nil, access.Local, 0)
	var keys [][]byte
	for _, k := range []wire.NewAPIKey{{Role: "admin"}, {Role: "consumer"}, {Role: "agent", Agents: "bot*", KVPrefix: "bot/"}} {
		made, err := n.service.Admin.CreateAPIKey(b.Context(), by, k)
		if err != nil {
			b.Fatal(err)
		}
		keys = append(keys, []byte("Bearer "+made.Key))
	}
	one := ratelimit.Whole(1)
	plenty := wire.Policy{Name: "all", Match: "*", Capacity: api.MaxTokens, RefillRate: one, IntervalSeconds: one}
	if _, err := n.service.Admin.PutPolicy(b.Context(), api.DefaultTenant, plenty, api.Condition{}); err != nil {
		b.Fatal(err)
	}
	handler, err := api.NewFastPath(api.Options{Public: n.public(), Gate: n.guard})
	if err != nil {
		b.Fatal(err)
	}
	requests := make([]fastpath.Request, 100) // few, so that most rounds run without an interruption
	for i := range requests {
		requests[i] = fastpath.Request{Path: fmt.Appendf(nil, "/v1/agents/bot-%04d/consume", i), Body: []byte(`{"tokens":1}`)}
	}
	var spent [2][]time.Duration
	var out []byte
	for round := 0; b.Loop(); round++ {
		for turn := range spent {
			which := (round + turn) % 2
			began := time.Now()
			for i := range requests {
				req, ok := &requests[i], false
				req.Authorization, req.Began = keys[1+which], began
				if out, ok = handler.Answer(b.Context(), req, out[:0]); !ok || !bytes.HasPrefix(out, []byte("HTTP/1.1 200")) {
					b.Fatalf("%v %s", ok, out)
				}
			}
			spent[which] = append(spent[which], time.Since(began))
		}
	}
	median := func(d []time.Duration) float64 { slices.Sort(d); return float64(d[len(d)/2]) / float64(len(requests)) }
	b.ReportMetric(median(spent[0]), "ns/unscoped")
	b.ReportMetric(median(spent[1]), "ns/scoped")
	b.ReportMetric(median(spent[1])/median(spent[0]), "scoped/unscoped")
}
