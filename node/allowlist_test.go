package node

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/test/virtual"
)

// listedTeam allows the models of OpenAI that begin with gpt-5 to ada and to the descriptors of Envoy.
const listedTeam = `POST /v1/changes {"put":[
	{"name":"research","team":true,"allowed_models":["openai/gpt-5*"]},
	{"name":"ada","parent":"research","capacity":1000000,"refill_rate":1,"interval_seconds":86400},
	{"name":"gateway","match":"d/u=*","parent":"research","capacity":1000000,"refill_rate":1,"interval_seconds":86400},
	{"name":"exempt","match":"d/e=*","parent":"research","envoy":{"always":"allow"}}]}`

// Each path gets the same calls with an allowed model and with another one, at a full node and at an edge node.
func TestAllowListsHoldInTheAPIAndInEnvoy(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		full := openReady(t, withEnvoy(t, "a"))
		c := edgeCaller{t: t}
		c.want(200, full, listedTeam)
		o := asEdge(t, "e", full)
		o.Gateways.Envoy = "127.0.0.1:0"
		edge := openReady(t, o)
		synced(t, edge)

		for _, n := range []*Node{full, edge} {
			for request, allowed := range map[string]int{
				`POST /v1/agents/ada/consume {"tokens":1,"model":"MODEL"}`:                                             200,
				`POST /v1/agents/ada/consume?wait_ms=100 {"tokens":1,"model":"MODEL"}`:                                 200,
				`POST /v1/consume {"checks":[{"agent":"ada","tokens":1},{"agent":"ada","tokens":1,"model":"MODEL"}]}`:  200,
				`POST /v1/agents/ada/reservations {"estimate":"auto","model":"MODEL","input_tokens":1,"max_tokens":1}`: 201,
				`POST /v1/agents/ada/reservations {"call":{"model":"MODEL","input_tokens":1,"max_output_tokens":1}}`:   201,
				`GET /v1/agents/ada?tokens=1&model=MODEL`:                                                              200,
				`GET /v1/agents/ada/explain?tokens=1&model=MODEL`:                                                      200,
			} {
				c.want(allowed, n, strings.Replace(request, "MODEL", "gpt-5-mini", 1))
				for _, model := range []string{"o3", "azure/gpt-5"} {
					if body := c.want(403, n, strings.Replace(request, "MODEL", model, 1)); !strings.Contains(body, "research allows only openai/gpt-5*") {
						t.Errorf("%s: the refusal lacks the allowed models: %s", request, body)
					}
				}
			}
			c.want(403, n, `POST /v1/agents/ada/consume {"tokens":1,"model":"o3"}`, "Idempotency-Key", "once")
			c.want(403, n, `POST /v1/agents/ada/reservations {"call":{"input_tokens":1,"max_output_tokens":1}}`)
			c.want(403, n, `POST /v1/agents/ada/reservations {"call":{"model":"gpt-5","other_models":true,"input_tokens":1,"max_output_tokens":1}}`)
			c.want(200, n, `POST /v1/usage {"event_id":"past","agent":"ada","model":"o3","input_tokens":1,"consume":true}`)

			gateway := dialEnvoy(t, n)
			for _, descriptor := range []string{"u=a", "u=a +0", "u=a clawd.hold=h clawd.max_tokens=1", "e=a"} {
				gateway.expect(descriptor + " clawd.model=gpt-5 -> ok …")
				gateway.expect(descriptor + " clawd.model=o3 -> over …")
				gateway.expect(descriptor + " clawd.model=" + strings.Repeat("x", 200) + " -> over …")
			}
			gateway.expect("u=a clawd.charge=1 clawd.model=o3 +5 -> ok …") // usage that has occurred counts
		}
	})
}

func TestTheSidecarForwardsNoModelOutsideAnAllowList(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var forwarded atomic.Int64
		g := withAllListeners(t, func(w http.ResponseWriter, r *http.Request) {
			forwarded.Add(1)
			answerAsModel(w, r)
		})
		admin := edgeCaller{t: t, key: g.key("default", access.Admin)}
		admin.await(200, g.node, `PUT /v1/teams/research {"budget":"100/month","models":["openai/gpt-5*"]}`)
		admin.want(200, g.node, `PUT /v1/teams/research/members/ada {}`)
		send := func(request string) (int, string) {
			return edgeCaller{t: t}.send(g.node.Gateways().Sidecar.Addr, request, "X-Clawd-Key", admin.key, "X-Clawd-Agent", "ada")
		}
		for _, request := range []string{
			`POST /openai/v1/chat/completions {"model":"o3","max_tokens":1,"messages":[]}`,
			`POST /openai/v1/chat/completions {"model":"o3","max_tokens":1,"messages":[],"stream":true}`,
			`POST /openai/v1/chat/completions {"model":"without-a-price","max_tokens":1,"messages":[]}`,
			`POST /openai/v1/chat/completions {"model":"gpt-5","max_tokens":1,"messages":[],"model":"o3"}`,
			`POST /openai/v1/chat/completions {"max_tokens":1,"messages":[]}`,
			`POST /openai/v1/chat/completions {"model":"gpt-5","models":["o3"],"max_tokens":1,"messages":[]}`,
			`POST /openai/v1/messages {"model":"gpt-5","fallbacks":[{"model":"o3"}],"max_tokens":1,"messages":[]}`,
			`POST /openai/v1/responses {"model":"o3","input":"Hi"}`,
			`POST /openai/v1/embeddings {"model":"text-embedding-3-small","input":"Hi"}`,
			`POST /openai/v1/images/generations {"model":"dall-e-3","prompt":"Hi"}`,
			`POST /openai/v1/messages {"model":"claude-sonnet-4-5","max_tokens":1,"messages":[]}`,
			`POST /openai/v1beta/models/gemini-2.5-pro:generateContent {"contents":[]}`,
			`POST /openai/model/amazon.nova-pro-v1:0/converse {"messages":[]}`,
		} {
			if status, body := send(request); status != http.StatusForbidden || !strings.Contains(body, "research allows only openai/gpt-5*") {
				t.Errorf("%s: %d %s", request, status, body)
			}
		}
		if n := forwarded.Load(); n != 0 {
			t.Errorf("the provider got %d calls", n)
		}
		eventually(t, "an allowed model answers", func() bool {
			status, _ := send(`POST /openai/v1/chat/completions {"model":"gpt-5","max_tokens":1,"messages":[]}`)
			return status == http.StatusOK
		})
	})
}
