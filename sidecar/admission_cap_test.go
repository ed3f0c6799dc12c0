package sidecar_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/standalone"
	"github.com/openclaw/clawd/node"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/sidecar"
)

// The prices of the model "m", in 10⁻⁹ dollars per token, and its largest output.
const (
	inputPrice, cacheWritePrice, outputPrice = 5000, 6250, 25_000
	modelOutput                              = 4000
)

// biller is a provider that keeps its own bill. The member "user" of a request seeds what the model does with it.
type biller struct {
	bill, calls, lowered atomic.Int64
	count                atomic.Int64 // the answer of its token counter; 0 = it has none
}

func (b *biller) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var q struct {
		Messages []struct{ Content json.RawMessage }
		Max      int64 `json:"max_tokens"`
		MaxNew   int64 `json:"max_completion_tokens"`
		N        int64
		Stream   bool
		User     uint64 `json:",string"`
	}
	if n := b.count.Load(); n > 0 && strings.HasSuffix(r.URL.Path, "/count_tokens") {
		fmt.Fprintf(w, `{"input_tokens":%d}`, n)
		return
	}
	if json.NewDecoder(r.Body).Decode(&q) != nil || strings.HasSuffix(r.URL.Path, "/count_tokens") {
		w.WriteHeader(http.StatusNotFound)
		return
	}
	random := rand.New(rand.NewPCG(q.User, 0))
	var blocks []struct{ Text string }
	var text string
	cached := json.Unmarshal(q.Messages[0].Content, &text) != nil
	if cached && json.Unmarshal(q.Messages[0].Content, &blocks) == nil {
		text = blocks[0].Text
	}
	input := tokensOfText(text) + 7
	most := max(q.Max, q.MaxNew)
	if most%1000 != 0 {
		b.lowered.Add(1)
	} else if most == 0 {
		most = modelOutput
	}
	var output int64
	for range max(q.N, 1) {
		output += min(1+random.Int64N(2*most), most) // half of the answers reach the maximum
	}
	cost := input*inputPrice + output*outputPrice
	usage := fmt.Sprintf(`{"prompt_tokens":%d,"completion_tokens":%d}`, input, output)
	if cached {
		cost = input*cacheWritePrice + output*outputPrice
		usage = fmt.Sprintf(`{"input_tokens":0,"cache_creation_input_tokens":%d,"output_tokens":%d}`, input, output)
	}
	b.bill.Add(cost)
	b.calls.Add(1)
	<-time.After(time.Duration(random.IntN(20)) * time.Millisecond)
	if q.Stream {
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprintf(w, "%sdata: {\"choices\":[],\"usage\":%s}\n\ndata: [DONE]\n\n", event, usage)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"model":"m","usage":%s}`, usage)
}

// tokensOfText counts as a tokenizer does: the same text always has the same tokens. The densest text has a token in each byte.
func tokensOfText(text string) int64 {
	switch size := int64(len(text)); {
	case strings.HasPrefix(text, "word"):
		return size / 4
	case strings.HasPrefix(text, "数"):
		return size / 2
	default:
		return size
	}
}

// randomCall returns a request whose upper bound is below 50 cents.
func randomCall(random *rand.Rand) (path, body string) {
	text := strings.Repeat([]string{"word ", "数", "7", "7+7=>"}[random.IntN(4)], 1+random.IntN(3000))
	members := fmt.Sprintf(`"model":"m","user":"%d"`, random.Uint64())
	most := 1000 * (1 + random.IntN(4))
	if random.IntN(3) == 0 {
		return "/p/v1/messages", fmt.Sprintf(`{%s,"max_tokens":%d,"messages":[{"role":"user","content":`+
			`[{"type":"text","text":%q,"cache_control":{"type":"ephemeral"}}]}]}`, members, most, text)
	}
	if name := []string{"", "max_tokens", "max_completion_tokens"}[random.IntN(3)]; name != "" {
		members += fmt.Sprintf(",%q:%d", name, most)
	}
	return "/p/v1/chat/completions", fmt.Sprintf(`{%s,"n":%d,"stream":%t,"messages":[{"role":"user","content":%q}]}`,
		members, 1+random.IntN(3), random.IntN(2) == 0, text)
}

// capped is a cluster with sidecars in front of a biller.
type capped struct {
	biller
	t        *testing.T
	http     *http.Client
	cl       *client.Client
	sidecars []string // URLs
}

// newCapped starts nodes that each have a sidecar or, if alone is set, as many standalone sidecars behind a load balancer. The agent
// "default" gets the limits, which are JSON.
func newCapped(t *testing.T, nodes int, alone bool, settings sidecar.Settings, limits string) *capped {
	t.Helper()
	transport := &http.Transport{MaxIdleConnsPerHost: 512}
	c := &capped{t: t, http: &http.Client{Transport: transport}}
	provider := httptest.NewServer(&c.biller)
	t.Cleanup(provider.Close)
	settings.Models = []string{"p=" + provider.URL}
	var all []*node.Node
	for i := range nodes {
		o := node.Options{Name: fmt.Sprint("n", i), DataDir: t.TempDir(), HTTPAddr: anyPort, PeerAddr: anyPort, GossipAddr: anyPort}
		o.DefaultPolicy = client.Policy{Name: "default", Capacity: 1e9, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(1)}
		if i > 0 {
			o.Join = []string{all[0].GossipAddr()}
		}
		if !alone {
			o.Gateways.Sidecar = node.SidecarGateway{Addr: anyPort, Settings: settings}
		}
		n := must(node.Open(t.Context(), o))
		t.Cleanup(func() { transport.CloseIdleConnections(); _ = n.Close(context.Background()) })
		<-n.Ready()
		all = append(all, n)
		if !alone {
			c.sidecars = append(c.sidecars, "http://"+n.Gateways().Sidecar.Addr)
		}
	}
	connect := func(url string) *client.Client {
		return must(client.New(url, client.Options{HTTPClient: c.http, Timeout: time.Minute}))
	}
	c.cl = connect("http://" + all[0].HTTPAddr())
	for _, p := range []client.Price{
		{Model: "m", InputPerMillion: inputPrice * 1e6, OutputPerMillion: outputPrice * 1e6, MaxOutputTokens: modelOutput},
		{Model: "m" + rating.CacheWrite, InputPerMillion: cacheWritePrice * 1e6},
	} {
		p.Currency = "USD"
		must(c.cl.Prices.Put(t.Context(), p))
	}
	var p client.Policy
	if err := json.Unmarshal([]byte(`{"name":"cap","match":"*","limits":[`+limits+`]}`), &p); err != nil {
		t.Fatal(err)
	}
	for _, n := range all {
		cl := connect("http://" + n.HTTPAddr())
		if !eventually(func() bool {
			_, _ = c.cl.Policies.Put(t.Context(), p) // fails until the members have agreed on their rights
			_, err := cl.Policies.Get(t.Context(), p.Name)
			return err == nil
		}) {
			t.Fatal("the policy does not arrive")
		}
	}
	if !alone {
		return c
	}
	var turn atomic.Int64
	balancer := httptest.NewServer(&httputil.ReverseProxy{Transport: transport, Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(must(url.Parse("http://" + all[int(turn.Add(1))%nodes].HTTPAddr())))
	}})
	t.Cleanup(balancer.Close)
	for range nodes {
		s := must(standalone.Open(t.Context(), standalone.Options{
			Settings: settings, Client: connect(balancer.URL), HoldTimeout: time.Minute, Addr: anyPort,
		}))
		t.Cleanup(func() { transport.CloseIdleConnections(); _ = s.Close(context.Background()) })
		c.sidecars = append(c.sidecars, "http://"+s.Addr())
	}
	return c
}

func (c *capped) hold(in client.HoldRequest) client.HoldDecision {
	return must(c.cl.Holds.CreateWithin(c.t.Context(), "default", 0, in))
}

func (c *capped) post(url, body string) (*http.Response, string) {
	resp := must(c.http.Post(url, "application/json", strings.NewReader(body)))
	defer resp.Body.Close()
	return resp, string(must(io.ReadAll(resp.Body)))
}

// billed waits until the statement of the agent has the bill of the provider.
func (c *capped) billed() {
	c.t.Helper()
	var s struct{ Total rating.Nano }
	if !eventually(func() bool {
		resp := must(c.http.Get(c.cl.BaseURL() + "/v1/agents/default/usage"))
		defer resp.Body.Close()
		return json.NewDecoder(resp.Body).Decode(&s) == nil && int64(s.Total) == c.bill.Load()
	}) {
		c.t.Fatalf("the statement has %v, and the provider bills %v", s.Total, rating.Nano(c.bill.Load()))
	}
}

// dollars returns a strict budget whose period ends in two weeks, so that no test crosses its end.
func dollars(amount, more string) string {
	return fmt.Sprintf(`{"name":"spend","unit":"money","capacity":%q,"mode":"strict","window":{"unit":"month","anchor":{"day":%d}}%s}`,
		amount, (time.Now().UTC().Day()+13)%28+1, more)
}

func TestTheProvidersBillStaysWithinAStrictLimitAndReachesIt(t *testing.T) {
	const calls, limit = 300, 5 * rating.Unit
	for seed, s := range []struct {
		nodes        int
		alone, lower bool
	}{{1, false, false}, {1, true, true}, {3, false, true}, {3, true, false}} {
		t.Run(fmt.Sprintf("%+v", s), func(t *testing.T) {
			settings := sidecar.Settings{LowerOutput: s.lower}
			c := newCapped(t, s.nodes, s.alone, settings, dollars("5", ""))
			random := rand.New(rand.NewPCG(uint64(seed), 1))
			var agents sync.WaitGroup
			for i := range calls {
				path, body := randomCall(random)
				agents.Go(func() {
					resp, text := c.post(c.sidecars[i%s.nodes]+path, body)
					for attempt := 0; resp.StatusCode == http.StatusTooManyRequests && attempt < 10; attempt++ {
						resp, text = c.post(c.sidecars[i%s.nodes]+path, body)
					}
					if resp.StatusCode != http.StatusOK && !strings.Contains(text, "the budget starts again at") {
						t.Errorf("got %d %s", resp.StatusCode, text)
					}
				})
			}
			agents.Wait()
			bill := rating.Nano(c.bill.Load())
			t.Logf("%d calls cost %v; %d had a lowered maximum", c.calls.Load(), bill, c.lowered.Load())
			if bill > limit || bill < limit/10*9 {
				t.Errorf("the provider bills %v under a limit of %v", bill, limit)
			}
			if lowered := c.lowered.Load() > 0; lowered && !s.lower {
				t.Error("the sidecar has changed a request")
			}
			c.billed()
		})
	}
}

// inBothCapped runs a test with one node and each kind of sidecar.
func inBothCapped(t *testing.T, settings sidecar.Settings, limits string, test func(*testing.T, *capped)) {
	t.Parallel()
	for name, alone := range map[string]bool{"in a node": false, "standalone": true} {
		t.Run(name, func(t *testing.T) { test(t, newCapped(t, 1, alone, settings, limits)) })
	}
}

// ask calls a model with more members, and expects a status and parts of the answer.
func (c *capped) ask(members string, status int, parts ...string) http.Header {
	c.t.Helper()
	resp, text := c.post(c.sidecars[0]+"/p/v1/chat/completions", `{`+members+`,"user":"1","messages":[{"role":"user","content":"Hello"}]}`)
	for _, part := range append(parts, "") {
		if resp.StatusCode != status || !strings.Contains(text, part) {
			c.t.Errorf("got %d %s, want %d with %q", resp.StatusCode, text, status, part)
			break
		}
	}
	return resp.Header
}

func TestFinalDenialsHaveTheirCauseAndNoWait(t *testing.T) {
	inBothCapped(t, sidecar.Settings{}, dollars("0.11", ""), func(t *testing.T, c *capped) {
		final := func(members string, parts ...string) {
			t.Helper()
			if h := c.ask(members, http.StatusPaymentRequired, parts...); h.Get("Retry-After") != "" || h.Get("X-Should-Retry") != "false" {
				t.Errorf("got %v", h)
			}
		}
		final(`"model":"new"`, "clawd price set new", "unknown_cost=allow in limit cap/spend")
		final(`"model":"`+strings.Repeat("m", 200)+`"`, "the cost of this call is unknown")
		final(`"model":"m","n":2`, "may use $0.20", "limit cap/spend allows $0.11")
		must(c.cl.Holds.Settle(t.Context(), must(c.cl.Holds.Create(t.Context(), "default", client.HoldRequest{
			Amounts: client.AmountOf(rating.Unit / 10),
		})).ID, 0))
		final(`"model":"m"`, "limit cap/spend has $0.01 of $0.11 left, and the call may use $0.10", "starts again at 20", " 00:00 UTC")
		must(c.cl.Agents.Stop(t.Context(), "default", "it loops"))
		final(`"model":"new"`, "default is stopped: it loops")
		if c.calls.Load() != 0 {
			t.Error("a call has reached the provider")
		}
	})
}

func TestALimitCanAllowUnknownCosts(t *testing.T) {
	inBothCapped(t, sidecar.Settings{}, dollars("1", `,"unknown_cost":"allow"`), func(_ *testing.T, c *capped) {
		c.ask(`"model":"deployment"`, http.StatusOK)
		c.billed() // as the model of the answer
	})
}

func TestTheSidecarLowersTheMaximumToWhatIsLeft(t *testing.T) {
	inBothCapped(t, sidecar.Settings{LowerOutput: true}, dollars("0.02", ""), func(t *testing.T, c *capped) {
		c.ask(`"model":"m","max_tokens":4000`, http.StatusOK)
		c.billed()
		if c.lowered.Load() != 1 || c.bill.Load() > 20_000_000 {
			t.Errorf("%d lowered calls cost %d", c.lowered.Load(), c.bill.Load())
		}
	})
}

func TestAShortWaitIsAbsorbedAndALongerOneCanBeRetried(t *testing.T) {
	const rate = `{"name":"calls","unit":"requests","capacity":1,"refill_rate":1,"interval_seconds":%v}`
	t.Run("short", func(t *testing.T) {
		inBothCapped(t, sidecar.Settings{MaxDelay: time.Minute}, fmt.Sprintf(rate, 0.1), func(_ *testing.T, c *capped) {
			var agents sync.WaitGroup
			for range 5 {
				agents.Go(func() { c.ask(`"model":"m"`, http.StatusOK) })
			}
			agents.Wait()
		})
	})
	t.Run("longer", func(t *testing.T) {
		settings := sidecar.Settings{MaxDelay: -1}
		inBothCapped(t, settings, fmt.Sprintf(rate, 60), func(t *testing.T, c *capped) {
			c.ask(`"model":"m"`, http.StatusOK)
			h := c.ask(`"model":"m"`, http.StatusTooManyRequests, "limit cap/calls has 0 requests of 1 request left")
			if h.Get("Retry-After") == "" || h.Get("X-Should-Retry") != "" {
				t.Errorf("got %v", h)
			}
		})
	})
}

func TestSessionsHaveTheirOwnBudgets(t *testing.T) {
	inBothCapped(t, sidecar.Settings{}, dollars("0.10", `,"scope":"session"`), func(t *testing.T, c *capped) {
		base := c.sidecars[0]
		for _, step := range []struct {
			labels string
			status int
		}{{"", 400}, {"/session/a/tag/t", 200}, {"/session/a", 402}, {"/session/b", 200}, {"/session/" + strings.Repeat("s", 65), 400}} {
			c.sidecars[0] = base + step.labels
			c.ask(`"model":"m","max_tokens":3900`, step.status)
		}
	})
}

func TestAFreeModelPassesASpentBudget(t *testing.T) {
	t.Parallel()
	c := newCapped(t, 1, false, sidecar.Settings{}, dollars("1", ""))
	c.hold(client.HoldRequest{Amounts: client.AmountOf(rating.Unit)})
	if d := c.hold(client.HoldRequest{Call: &client.ModelCall{Model: "local", Free: true}}); !d.Allowed {
		t.Errorf("got %s", d.Detail)
	}
}

func TestUsageThatIsPricedLaterCountsInItsBudget(t *testing.T) {
	t.Parallel()
	c := newCapped(t, 1, false, sidecar.Settings{}, dollars("5", `,"unknown_cost":"allow"`))
	used := rating.Usage{InputTokens: 1_000_000}
	d := c.hold(client.HoldRequest{Call: &client.ModelCall{Model: "new"}})
	must(c.cl.Holds.SettleWith(t.Context(), d.ID, client.Settlement{Usage: &client.HoldUsage{Model: "new", Usage: used}}))
	must(c.cl.Usage.Record(t.Context(), client.UsageEvent{EventID: "e", Agent: "default", Model: "new", Usage: used, Consume: true}))
	if n := must(c.cl.Cluster.Get(t.Context())).UnpricedUsage; !d.Call.Unpriced || n != 2 {
		t.Errorf("got %+v, and %d events without a price", d.Call, n)
	}
	must(c.cl.Prices.Put(t.Context(), client.Price{Model: "new", Currency: "USD", InputPerMillion: 2 * rating.Unit}))
	var left ratelimit.Quantity
	if !eventually(func() bool {
		left = must(c.cl.Agents.Get(t.Context(), "default")).Limits[0].Remaining
		return left == ratelimit.WholeQuantity(1)
	}) {
		t.Errorf("%v of 5 are left after usage of 4", left)
	}
}

func TestTheCountOfTheProviderReplacesTheBoundOfTheInput(t *testing.T) {
	inBothCapped(t, sidecar.Settings{LowerOutput: true}, dollars("0.20", ""), func(t *testing.T, c *capped) {
		body := `{"model":"m","user":"1","max_tokens":1000,"messages":[{"role":"user","content":"` + strings.Repeat("word", 20_000) + `"}]}`
		for _, step := range []struct{ count, status int }{{0, http.StatusPaymentRequired}, {20_000, http.StatusOK}} {
			c.count.Store(int64(step.count))
			if resp, text := c.post(c.sidecars[0]+"/p/v1/messages", body); resp.StatusCode != step.status || c.lowered.Load() > 0 {
				t.Errorf("with a count of %d: got %d %s", step.count, resp.StatusCode, text)
			}
		}
	})
}
