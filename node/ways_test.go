package node

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/standalone"
	"github.com/openclaw/clawd/internal/net/holdstream"
	"github.com/openclaw/clawd/sidecar"
)

// This file has the rows of a table: the ways in which a call can reach a node. waysrules_test.go has
// its columns: the rules on which all ways must agree.

// way is one way in which a call reaches a node.
type way struct {
	name string
	// routes are those of the public listener that the way uses, and listener is any other listener.
	routes   []string
	listener string
	// prefix begins the names of its agents.
	prefix   string
	usesEdge bool
	can      ability
	// begin makes a call that counts as one request. If the call passes, begin returns the function
	// that ends it, after 100 tokens of input and 20 of output. Otherwise it returns nil.
	begin func(c *wayCall) (end func())
}

// ability is what only some ways can do.
type ability uint8

const (
	namesModels ability = 1 << iota
	namesUnicode
	reserves
	namesAgentAtEnd // a settlement can therefore do without its reservation
	waits
	knowsNodes // it has the addresses of several nodes
	takesTurns // in the pool of an upstream
)

// wayCall is one call on a way.
type wayCall struct {
	*crossroads
	remote
	t            *testing.T
	agent, model string
}

// crossroads is two nodes, an edge node, a standalone sidecar and a provider. The calls go to the first node.
type crossroads struct {
	node, peer, edge *Node
	router           string // the address of the first node's router, without the fast path
	settings         sidecar.Settings
	running          sync.Map // a *runningCall by the value of the header runningHeader
}

// remote is a client of the nodes, and a standalone sidecar that uses it.
type remote struct {
	client *client.Client
	alone  *standalone.Sidecar
}

// runningCall is a model call that the provider answers when the test lets it.
type runningCall struct{ arrived, finish chan struct{} }

const runningHeader = "X-Test-Call"

func newCrossroads(t *testing.T) *crossroads {
	x := new(crossroads)
	provider := startServer(t, http.HandlerFunc(x.answerAsProvider))
	t.Cleanup(provider.Close)
	x.settings = sidecar.Settings{Models: []string{"openai=" + provider.URL}}
	o := peered(t, "a")
	for _, gw := range o.Gateways.list() {
		*gw.addr = "127.0.0.1:0"
	}
	o.Gateways.Sidecar.Settings = x.settings
	x.node = openReady(t, o)
	x.peer = openReady(t, peered(t, "b", x.node))
	meet(t, x.node, x.peer)
	x.edge = openReady(t, asEdge(t, "e", x.node))
	openTunnel(t, x.edge)

	router := startServer(t, x.node.handler)
	t.Cleanup(router.Close)
	x.router = router.Listener.Addr().String()
	return x
}

// newRemote returns callers of the nodes with the addresses. They give a silent node the timeout.
func (x *crossroads) newRemote(t *testing.T, addresses string, timeout time.Duration) (r remote) {
	transport := new(http.Transport)
	t.Cleanup(transport.CloseIdleConnections)
	var err error
	r.client, err = client.New(addresses, client.Options{HTTPClient: &http.Client{Transport: transport}, Timeout: timeout})
	if err != nil {
		t.Fatal(err)
	}
	r.alone, err = standalone.Open(t.Context(), standalone.Options{
		Settings: x.settings, Client: r.client, HoldTimeout: timeout, Addr: "127.0.0.1:0", AdminAddr: "127.0.0.1:0",
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := r.alone.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	r.awaitSidecar(t, "clawd_sidecar_stream_open 1")
	return r
}

func (x *crossroads) answerAsProvider(w http.ResponseWriter, r *http.Request) {
	value, isKnown := x.running.Load(r.Header.Get(runningHeader))
	if !isKnown {
		http.NotFound(w, r)
		return
	}
	running := value.(*runningCall)
	_, _ = io.Copy(io.Discard, r.Body)
	close(running.arrived)
	select {
	case <-running.finish:
	case <-r.Context().Done():
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = io.WriteString(w, `{"usage":{"prompt_tokens":100,"completion_tokens":20}}`)
}

// awaitSidecar returns when the metrics of the standalone sidecar have a line.
func (r *remote) awaitSidecar(t *testing.T, line string) {
	t.Helper()
	eventually(t, line, func() bool {
		_, page := edgeCaller{t: t}.send(r.alone.AdminAddr(), "GET /metrics")
		return strings.Contains(page, "\n"+line+"\n")
	})
}

const (
	consumeRoute = "POST /v1/agents/{agent}/consume"
	batchRoute   = "POST /v1/consume"
	reserveRoute = "POST /v1/agents/{agent}/reservations"
	settleRoute  = "POST /v1/reservations/{id}/settle"

	overREST       = namesModels | namesUnicode
	reservesInREST = overREST | reserves | namesAgentAtEnd
	// withPatience lets a call wait for longer than any rule needs, and for less than a day.
	withPatience = "?wait_ms=30000"
)

func atRouter(x *crossroads) string   { return x.router }
func atFastPath(x *crossroads) string { return x.node.HTTPAddr() }
func atEdge(x *crossroads) string     { return x.edge.HTTPAddr() }

var ways = []way{
	{name: "router", routes: []string{consumeRoute}, can: overREST, begin: consumeAt(atRouter, "")},
	{name: "fast path", routes: []string{consumeRoute}, can: overREST, begin: consumeAt(atFastPath, "")},
	{name: "wait_ms", routes: []string{consumeRoute}, can: overREST | waits, begin: consumeAt(atFastPath, withPatience)},
	{name: "idempotency key", routes: []string{consumeRoute}, can: overREST, begin: (*wayCall).consumeOnce},
	{name: "batch", routes: []string{batchRoute}, can: overREST, begin: batchOf(`"atomic":false`)},
	{name: "atomic batch", routes: []string{batchRoute}, can: overREST, begin: batchOf(`"atomic":true`)},
	{name: "shared batch", routes: []string{batchRoute}, can: overREST, begin: batchOf(`"shared":true`)},
	{name: "reservation at the router", routes: []string{reserveRoute, settleRoute}, can: reservesInREST, begin: reserveAt(atRouter, "")},
	{name: "reservation on the fast path", routes: []string{reserveRoute, settleRoute}, can: reservesInREST, begin: reserveAt(atFastPath, "")},
	{name: "reservation with wait_ms", routes: []string{reserveRoute}, can: reservesInREST | waits, begin: reserveAt(atFastPath, withPatience)},
	{name: "reservation with a stated patience", routes: []string{reserveRoute}, can: reservesInREST | waits, begin: (*wayCall).reservePatiently},
	{name: "shared reservation", routes: []string{"POST /v1/hold-batch"}, can: reservesInREST, begin: (*wayCall).reserveShared},
	{name: "message batch", routes: []string{"PUT /v1/message-batches/{id}"}, can: reservesInREST, begin: (*wayCall).sendMessageBatch},
	{name: "hold stream", routes: []string{"GET /v1/hold-stream"}, can: reservesInREST, begin: (*wayCall).reserveOnStream},
	{name: "gateway", listener: "sidecar", can: reservesInREST | waits | takesTurns, begin: (*wayCall).callGateway},
	{name: "standalone sidecar", can: reservesInREST | waits | takesTurns | knowsNodes, begin: (*wayCall).callStandalone},
	{name: "Go client", can: reservesInREST | waits | knowsNodes, begin: (*wayCall).reserveWithClient},
	{name: "check", listener: "check", can: namesUnicode, begin: (*wayCall).check},
	{name: "Envoy", listener: "envoy", prefix: envoyPrefix, can: namesModels, begin: (*wayCall).askEnvoy},
	{name: "reservation of Envoy", listener: "envoy", prefix: envoyPrefix, can: namesModels | reserves, begin: (*wayCall).reserveForEnvoy},
	{name: "Redis", listener: "redis", can: namesUnicode, begin: (*wayCall).throttle},
	{name: "edge node", usesEdge: true, can: overREST, begin: consumeAt(atEdge, "")},
	{name: "batch at an edge node", usesEdge: true, can: overREST, begin: (*wayCall).batchAtEdge},
	{name: "reservation at an edge node", usesEdge: true, can: reservesInREST, begin: reserveAt(atEdge, "")},
}

// admitsNoCall has the routes that callers may use, and that neither admit nor settle a call.
var admitsNoCall = []string{
	"DELETE /v1/reservations/{id}", "POST /v1/agents/{agent}/refund", "POST /v1/feedback", "POST /v1/usage",
	"PUT /v1/agents/{agent}/turns", "GET /v1/message-batches/{id}",
}

func TestEachRouteAndListenerThatDecidesIsAWay(t *testing.T) {
	t.Parallel()
	for route, row := range matrix {
		isForCallers := row.may == spenders || row.may == tenantly
		isExempt := strings.Contains(route, " /v1/kv") || slices.Contains(admitsNoCall, route)
		hasRow := slices.ContainsFunc(ways, func(w way) bool { return slices.Contains(w.routes, route) })
		if isForCallers && !isExempt && !hasRow {
			t.Errorf("%s has no row in ways: add one, or list the route in admitsNoCall", route)
		}
	}
	for _, gw := range new(Gateways).list() {
		if !slices.ContainsFunc(ways, func(w way) bool { return w.listener == gw.name }) {
			t.Errorf("the listener %s has no row in ways", gw.name)
		}
	}
}

// endIf returns the end of a call that has nothing to settle, if the call has passed.
func endIf(hasPassed bool) (end func()) {
	if !hasPassed {
		return nil
	}
	return func() {}
}

// passed reports whether a status lets a call pass. It fails the test if the status is no decision.
func (c *wayCall) passed(status int, body string) bool {
	c.t.Helper()
	isRefusal := status == http.StatusPaymentRequired || status == http.StatusForbidden || status == http.StatusTooManyRequests
	if status >= http.StatusMultipleChoices && !isRefusal {
		c.t.Fatalf("status %d: %s", status, body)
	}
	return !isRefusal
}

// send makes a request of the form "METHOD PATH [BODY]", and reports whether the call has passed.
func (c *wayCall) send(addr, request string, header ...string) (body string, hasPassed bool) {
	c.t.Helper()
	status, body := edgeCaller{t: c.t}.send(addr, request, header...)
	return body, c.passed(status, body)
}

func (c *wayCall) mustPass(addr, request string) {
	c.t.Helper()
	if body, hasPassed := c.send(addr, request); !hasPassed {
		c.t.Fatalf("%s: %s", request, body)
	}
}

func (c *wayCall) agentPath() string { return "/v1/agents/" + url.PathEscape(c.agent) }

func (c *wayCall) consumption() string { return fmt.Sprintf(`"tokens":120,"model":%q`, c.model) }

func consumeAt(addr func(*crossroads) string, query string) func(*wayCall) func() {
	return func(c *wayCall) func() {
		_, hasPassed := c.send(addr(c.crossroads), "POST "+c.agentPath()+"/consume"+query+" {"+c.consumption()+"}")
		return endIf(hasPassed)
	}
}

func (c *wayCall) consumeOnce() func() {
	_, hasPassed := c.send(c.node.HTTPAddr(), "POST "+c.agentPath()+"/consume {"+c.consumption()+"}", "Idempotency-Key", rand.Text())
	return endIf(hasPassed)
}

func batchOf(mode string) func(*wayCall) func() {
	return func(c *wayCall) func() { return c.batch(c.node, mode) }
}

func (c *wayCall) batchAtEdge() func() { return c.batch(c.edge, `"atomic":false`) }

func (c *wayCall) batch(n *Node, mode string) func() {
	body, hasPassed := c.send(n.HTTPAddr(), fmt.Sprintf(`POST /v1/consume {%s,"checks":[{"agent":"%s",%s}]}`, mode, c.agent, c.consumption()))
	if !hasPassed {
		return nil
	}
	result := decoded[struct{ Results []wire.SharedDecision }](c.t, body).Results[0]
	if result.Deferred {
		return consumeAt(atFastPath, "")(c)
	}
	return endIf(result.Allowed)
}

func (c *wayCall) reservation() string {
	return fmt.Sprintf(`{"call":{"model":%q,"input_tokens":100,"max_output_tokens":20}}`, c.model)
}

func (c *wayCall) usage() string {
	return fmt.Sprintf(`"agent":"%s","usage":{"model":%q,"input_tokens":100,"output_tokens":20}`, c.agent, c.model)
}

// reserve returns the ID of a reservation, or "".
func (c *wayCall) reserve(addr, query string) string {
	body, hasPassed := c.send(addr, "POST "+c.agentPath()+"/reservations"+query+" "+c.reservation())
	if !hasPassed {
		return ""
	}
	return decoded[wire.HoldGranted](c.t, body).ID
}

func (c *wayCall) settle(addr, id string) {
	c.mustPass(addr, "POST /v1/reservations/"+id+"/settle {"+c.usage()+"}")
}

func reserveAt(addr func(*crossroads) string, query string) func(*wayCall) func() {
	return func(c *wayCall) func() {
		id := c.reserve(addr(c.crossroads), query)
		if id == "" {
			return nil
		}
		return func() { c.settle(addr(c.crossroads), id) }
	}
}

func (c *wayCall) reserveWithClient() func() {
	call := &client.ModelCall{Model: c.model, InputTokens: 100, MaxOutputTokens: 20}
	d, err := c.client.Holds.CreateWithin(c.t.Context(), c.agent, 30*time.Second, client.HoldRequest{Call: call})
	if err != nil && !errors.Is(err, client.ErrForbidden) {
		c.t.Fatal(err)
	}
	if !d.Allowed {
		return nil
	}
	return func() { c.settle(c.node.HTTPAddr(), d.ID) }
}

// reservePatiently waits only when the node tells it to, as the SDKs do.
func (c *wayCall) reservePatiently() func() {
	addr, query := c.node.HTTPAddr(), ""
	for {
		body, hasPassed := c.send(addr, "POST "+c.agentPath()+"/reservations"+query+" "+c.reservation(), wire.HeaderPatience, "30000")
		if hasPassed {
			return func() { c.settle(addr, decoded[wire.HoldGranted](c.t, body).ID) }
		}
		wait := decoded[struct {
			MS int64 `json:"wait_ms"`
		}](c.t, body)
		if wait.MS == 0 {
			return nil
		}
		query = fmt.Sprint("?wait_ms=", wait.MS)
	}
}

// reserveShared sends a deferred call alone, as the clients do.
func (c *wayCall) reserveShared() func() {
	var id string
	opened := share(c.t, c.node, sharedReservation(url.PathEscape(c.agent), "clawd-retry:"+rand.Text(), c.reservation()))[0]
	if opened.Deferred {
		id = c.reserve(c.node.HTTPAddr(), "")
	} else if c.passed(opened.Status, string(opened.Body)) {
		id = grantOf(c.t, opened).ID
	}
	if id == "" {
		return nil
	}
	return func() {
		if share(c.t, c.node, sharedSettlement(id, "{"+c.usage()+"}"))[0].Deferred {
			c.settle(c.node.HTTPAddr(), id)
		}
	}
}

func (c *wayCall) sendMessageBatch() func() {
	id := c.reserve(c.node.HTTPAddr(), "")
	if id == "" {
		return nil
	}
	record := fmt.Sprintf(`PUT /v1/message-batches/%s {"reservation":%q,%s`, id, id, c.usage())
	c.mustPass(c.node.HTTPAddr(), record+"}")
	return func() { c.mustPass(c.node.HTTPAddr(), record+`,"ended":true}`) }
}

func (c *wayCall) reserveOnStream() func() {
	stream, err := holdstream.Dial(c.t.Context(), "http://"+c.node.HTTPAddr(), testClient, nil, patience)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(stream.Close)
	a, err := stream.Do(holdstream.Call{Operation: holdstream.Open, Name: c.agent, Body: []byte(c.reservation())}, patience)
	if err != nil {
		c.t.Fatal(err)
	}
	if !c.passed(a.Status, string(a.Body)) {
		return nil
	}
	end := holdstream.Call{Operation: holdstream.End, Name: decoded[wire.HoldGranted](c.t, string(a.Body)).ID, Body: []byte("{" + c.usage() + "}")}
	return func() {
		if a, err := stream.Do(end, patience); a.Status != http.StatusNoContent {
			c.t.Fatalf("the settlement: %d %s, %v", a.Status, a.Body, err)
		}
	}
}

func (c *wayCall) callGateway() func() { return c.callModel(c.node.Gateways().Sidecar.Addr) }

// callStandalone ends a call when a node has confirmed the settlement, for which the sidecar's answer does not wait.
func (c *wayCall) callStandalone() func() {
	end := c.callModel(c.alone.Addr())
	if end == nil {
		return nil
	}
	return func() {
		end()
		c.awaitSidecar(c.t, "clawd_sidecar_settlements_waiting 0")
	}
}

func (c *wayCall) callModel(addr string) func() {
	id := rand.Text()
	running := &runningCall{make(chan struct{}), make(chan struct{})}
	c.running.Store(id, running)
	body, _ := json.Marshal(map[string]any{"model": c.model, "max_tokens": 20, "messages": []string{}})
	r, err := http.NewRequestWithContext(c.t.Context(), http.MethodPost, "http://"+addr+"/openai/v1/chat/completions", bytes.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	r.Header = http.Header{"X-Clawd-Agent": {c.agent}, "Authorization": {"Bearer key"}, runningHeader: {id}}
	answered := make(chan int, 1)
	go func() {
		defer close(answered)
		if resp, err := testClient.Do(r); err == nil {
			_, _ = io.Copy(io.Discard, resp.Body)
			_ = resp.Body.Close()
			answered <- resp.StatusCode
		}
	}()
	select {
	case status := <-answered:
		if c.passed(status, "from the sidecar") {
			c.t.Fatalf("status %d without a call of the provider", status)
		}
		return nil
	case <-running.arrived:
	}
	return func() {
		close(running.finish)
		if status := <-answered; status != http.StatusOK {
			c.t.Fatalf("the call has ended with status %d", status)
		}
	}
}

func (c *wayCall) check() func() {
	_, hasPassed := c.send(c.node.Gateways().Check, "GET /", "X-Clawd-Agent", c.agent, "X-Clawd-Tokens", "120")
	return endIf(hasPassed)
}

// envoyPrefix and a name are the agent of the descriptor u=NAME.
const envoyPrefix = "d/u="

func (c *wayCall) describe(gateway *envoyClient, entries string) (hasPassed bool) {
	c.t.Helper()
	status := gateway.send(envoyRequest(strings.TrimPrefix(c.agent, "d/") + " clawd.model=" + c.model + " " + entries))
	if !strings.HasPrefix(status, "ok ") && !strings.HasPrefix(status, "over ") {
		c.t.Fatalf("%s: %s", entries, status)
	}
	return strings.HasPrefix(status, "ok ")
}

func (c *wayCall) askEnvoy() func() { return endIf(c.describe(dialEnvoy(c.t, c.node), "+120")) }

func (c *wayCall) reserveForEnvoy() func() {
	gateway := dialEnvoy(c.t, c.node)
	if !c.describe(gateway, "clawd.hold=h clawd.max_tokens=20 +100") {
		return nil
	}
	return func() { c.describe(gateway, "clawd.settle="+gateway.hold+" clawd.input_tokens=100 +120") }
}

func (c *wayCall) throttle() func() {
	reply := dialRedis(c.t, c.node).do("CL.THROTTLE " + c.agent + " 1000 1 1 120")
	if !strings.HasPrefix(reply, "[") {
		c.t.Fatal(reply)
	}
	return endIf(strings.HasPrefix(reply, "[0 "))
}
