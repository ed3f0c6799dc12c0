package node

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/text/unicode/norm"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/poolqueue"
	"github.com/openclaw/clawd/internal/core/hold"
)

// wayRule is a column of the table of ways and rules.
type wayRule struct {
	name  string
	needs ability
	// policy has the members of the agent's policy, beside its name and its pattern.
	policy string
	check  func(c *wayCell)
}

const (
	oneADay         = `"limits":[{"name":"calls","unit":"requests","capacity":1,"refill_rate":1,"interval_seconds":86400}]`
	twoASecond      = `"limits":[{"name":"calls","unit":"requests","capacity":1,"refill_rate":2,"interval_seconds":1}]`
	oneInTwoSeconds = `"limits":[{"name":"calls","unit":"requests","capacity":1,"refill_rate":1,"interval_seconds":2}]`
	ample           = `"capacity":1000000,"refill_rate":1,"interval_seconds":86400`
)

var wayRules = []wayRule{
	{"a stop denies", 0, ample, func(c *wayCell) {
		if _, err := c.node.public().StopAgent(c.t.Context(), api.DefaultTenant, wire.Stop{Agent: c.agent, Reason: "a test"}); err != nil {
			c.t.Fatal(err)
		}
		c.spread()
		c.isDenied()
		c.hasDenials("stopped")
	}},
	{"only allowed models pass", namesModels, ample + `,"allowed_models":["m"]`, func(c *wayCell) {
		c.passes()()
		c.model = "other"
		c.isDenied()
		c.hasDenials("model")
	}},
	{"both spellings are one agent", namesUnicode, oneADay, func(c *wayCell) {
		c.agent = norm.NFD.String(c.stored)
		c.passes()()
		c.agent = c.stored
		c.isDenied()
		c.hasDenials("rate")
	}},
	{"enforcement can be off", 0, oneADay, func(c *wayCell) {
		turnOff(c.t, c.node, wire.EnforcementOffRequest{ForSeconds: 3600, Policies: []string{c.policy}})
		c.spread()
		c.passes()()
		c.passes()()
		c.hasDenials()
	}},
	{"a denied call counts once", 0, oneADay, func(c *wayCell) {
		c.passes()()
		c.isDenied()
		c.hasDenials("rate")
	}},
	{"the history has each call once", 0, oneADay, func(c *wayCell) {
		c.passes()()
		c.isDenied()
		c.hasHistory(1, 1)
	}},
	{"a call that waits and passes is no denial", waits, twoASecond, func(c *wayCell) {
		for range 3 {
			c.passes()()
		}
		c.hasDenials()
	}},
	{"no call overtakes one that waits", waits, `"capacity":1000,"refill_rate":200,"interval_seconds":1`, (*wayCell).waitsBehindALargerCall},
	{"a call in a full pool counts once", takesTurns, ample, func(c *wayCell) {
		c.usePool(`"max_calls":1`)
		endFirst := c.passes()
		second := c.beginBeside()
		eventually(c.t, "the second call waits", func() bool { return c.poolQueue().Waiting == 1 })
		endFirst()
		(<-second)()
		c.hasHistory(2, 0)
		eventually(c.t, "the pool has counted two starts", func() bool { return c.poolQueue().Started == 2 })
	}},
	{"a call that its pool refuses counts once", takesTurns, ample, func(c *wayCell) {
		c.usePool(`"max_calls":1,"max_queue_delay_ms":1`)
		defer c.passes()()
		c.isDenied()
		c.hasHistory(1, 1)
	}},
	{"a call that waits for its rate and its pool counts once", takesTurns, twoASecond, func(c *wayCell) {
		c.usePool(`"max_calls":1,"max_queue_delay_ms":1`)
		for range 3 {
			c.passes()()
			eventually(c.t, "the slot is free", func() bool { return c.poolQueue().Running == 0 })
		}
		c.hasHistory(3, 0)
		if started := c.poolQueue().Started; started != 3 {
			c.t.Errorf("the pool has counted %d starts of 3 calls", started)
		}
	}},
	{"a paused node is no outage, also while a call waits there", knowsNodes | waits, oneInTwoSeconds, func(c *wayCell) {
		c.remote = c.newRemote(c.t, c.pausingNode()+",http://"+c.node.HTTPAddr(), 2*time.Second)
		for range 2 {
			c.passes()()
		}
		c.hasHistory(2, 0)
	}},
	{"a limit warns", 0, `"capacity":200,"window":{"unit":"month"},"warn_at":[0.5]`, func(c *wayCell) {
		c.passes()()
		key := wire.WarningPrefix + c.policy + "/capacity/" + c.stored
		eventually(c.t, "the warning is stored", func() bool {
			_, err := c.node.public().GetKey(c.t.Context(), api.DefaultTenant, key)
			return err == nil
		})
	}},
	{"the peers know that a strict slot is free", reserves, `"limits":[{"name":"slots","unit":"concurrency","capacity":1,"mode":"strict"}]`, func(c *wayCell) {
		agree(c.t, c.node, c.peer)
		end := c.passes()
		id := c.openHold()
		agree(c.t, c.node, c.peer)
		end()
		for _, n := range []*Node{c.peer, c.node} {
			if v, err := n.replica.Holds.Get(n.now(), api.DefaultTenant, id); err != nil || v.State != hold.Settled {
				c.t.Errorf("after the end of the call, its reservation is %v at %s: %v", v.State, n.Name(), err)
			}
		}
	}},
	{"a call is billed once", reserves, ample, func(c *wayCell) {
		c.passes()()
		c.isBilled()
	}},
	{"a call is billed although its reservation was cancelled", namesAgentAtEnd, ample, func(c *wayCell) {
		end := c.passes()
		c.mustPass(c.node.HTTPAddr(), "DELETE /v1/reservations/"+c.openHold().String())
		end()
		c.isBilled()
	}},
}

func TestAllWaysAgreeOnAllRules(t *testing.T) {
	t.Parallel()
	x := newCrossroads(t)
	callers := x.newRemote(t, "http://"+x.node.HTTPAddr(), patience)
	putJSON(t, x.node, "/v1/prices/m", `{"currency":"USD","input_per_million":"1000","output_per_million":"1000"}`)
	for row, w := range ways {
		for column, rule := range wayRules {
			name := w.name + "/" + rule.name
			if w.can&rule.needs != rule.needs {
				continue
			}
			t.Run(name, func(t *testing.T) {
				c := &wayCell{wayCall: wayCall{crossroads: x, remote: callers, t: t, model: "m"}, way: w, policy: fmt.Sprintf("cell-%d-%d", row, column)}
				c.stored = w.prefix + c.policy
				if rule.needs&namesUnicode != 0 {
					c.stored += "-josé"
				}
				c.agent = c.stored
				putJSON(t, x.node, "/v1/policies/"+c.policy, fmt.Sprintf(`{"match":"%s",%s}`, c.stored, rule.policy))
				c.spread()
				rule.check(c)
			})
		}
	}
}

// wayCell is one rule on one way. It has an agent and a policy of its own.
type wayCell struct {
	wayCall
	way    way
	policy string
	stored string // the name of the agent, in the spelling of the nodes
}

// spread returns when all nodes that the way may involve have the changes of the others. The home of
// the edge node can be either node.
func (c *wayCell) spread() {
	if c.way.usesEdge {
		agree(c.t, c.node, c.peer)
		synced(c.t, c.edge)
	}
}

func (c *wayCell) passes() (end func()) {
	c.t.Helper()
	if end = c.way.begin(&c.wayCall); end == nil {
		c.t.Fatal("the call was denied")
	}
	return end
}

func (c *wayCell) isDenied() {
	c.t.Helper()
	if end := c.way.begin(&c.wayCall); end != nil {
		end()
		c.t.Fatal("the call has passed")
	}
}

// hasDenials checks the cause of each denial that any node has counted for the agent.
func (c *wayCell) hasDenials(want ...string) {
	c.t.Helper()
	var got []string
	for _, n := range []*Node{c.node, c.peer, c.edge} {
		for _, e := range n.telemetry.Episodes.Select(api.DefaultTenant, c.stored, 0) {
			got = append(got, slices.Repeat([]string{e.Cause}, int(e.Count))...)
		}
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("the nodes have counted the denials %q, want %q", got, want)
	}
}

// openHold returns the agent's only open reservation.
func (c *wayCell) openHold() hold.ID {
	c.t.Helper()
	c.spread()
	list, _ := c.node.replica.Holds.List(c.node.now(), api.DefaultTenant, c.stored, hold.ID{}, 2)
	if len(list) != 1 {
		c.t.Fatalf("%d reservations are open, want 1", len(list))
	}
	return list[0].ID
}

// isBilled checks that the agent's bill has one call of 120 tokens.
func (c *wayCell) isBilled() {
	c.t.Helper()
	c.spread()
	body := edgeCaller{t: c.t}.want(http.StatusOK, c.node, "GET /v1/agents/"+url.PathEscape(c.stored)+"/usage")
	if !strings.Contains(body, `"total":"0.12`) {
		c.t.Errorf("the bill is not 0.12: %s", body)
	}
}

// hasHistory checks the calls of the agent in the history of all nodes.
func (c *wayCell) hasHistory(allowed, denied uint64) {
	c.t.Helper()
	got := trafficAt(c.t, c.peer, "policy="+c.policy).Total
	isAtEdge := c.way.usesEdge && got == wire.TrafficCounts{} // which keeps no history
	if !isAtEdge && (got.Allowed != allowed || got.Denied != denied) {
		c.t.Errorf("the history has %+v, want %d allowed and %d denied", got, allowed, denied)
	}
}

// beginBeside begins a call that waits, and yields its end when it has passed.
func (c *wayCell) beginBeside() <-chan func() {
	passed := make(chan func(), 1)
	go func() {
		defer close(passed)
		passed <- c.way.begin(&c.wayCall)
	}()
	return passed
}

// waitsBehindALargerCall checks that a call stays behind an earlier one, although its limit has enough
// for it.
func (c *wayCell) waitsBehindALargerCall() {
	c.mustPass(c.node.HTTPAddr(), "POST "+c.agentPath()+`/consume {"tokens":200}`)
	large := make(chan bool, 1)
	go func() {
		_, hasPassed := c.send(c.node.HTTPAddr(), "POST "+c.agentPath()+"/consume"+withPatience+` {"tokens":1000}`)
		large <- hasPassed
	}()
	eventually(c.t, "the large call waits", func() bool {
		waiting, _ := c.node.service.WaitingCalls()
		return waiting > 0 || len(large) > 0
	})
	defer c.passes()()
	if consumed := c.consumed(); consumed < 1200 {
		c.t.Errorf("the small call has passed first, after %d tokens", consumed)
	}
	if !<-large {
		c.t.Error("the large call was denied")
	}
}

func (c *wayCell) consumed() uint64 {
	return uint64(decoded[wire.Agent](c.t, edgeCaller{t: c.t}.want(http.StatusOK, c.node, "GET "+c.agentPath())).Consumed)
}

// usePool gives the calls a model and a pool of their own.
func (c *wayCell) usePool(members string) {
	c.model = c.policy
	putJSON(c.t, c.node, "/v1/pools/"+c.policy, fmt.Sprintf(`{"upstream":"openai","models":%q,%s}`, c.model, members))
	agree(c.t, c.node, c.peer)
}

func (c *wayCell) poolQueue() *wire.PoolQueue {
	return c.node.service.Queues.Status(c.t.Context(), poolqueue.Pool{Tenant: api.DefaultTenant, Name: c.policy}, 0)
}

// pausingNode returns a URL of the first node that falls silent when a reservation is about to wait there.
func (c *wayCell) pausingNode() string {
	node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: c.node.HTTPAddr()})
	transport := new(http.Transport)
	node.Transport = transport
	var isPaused atomic.Bool
	server := startServer(c.t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/reservations") && r.URL.Query().Has("wait_ms") && c.consumed() > 0 {
			isPaused.Store(true)
		}
		if !isPaused.Load() {
			node.ServeHTTP(w, r)
			return
		}
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	}))
	c.t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
		transport.CloseIdleConnections()
		if !isPaused.Load() {
			c.t.Error("no call has waited at the node")
		}
	})
	return server.URL
}
