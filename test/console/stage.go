package console

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"

	"github.com/openclaw/clawd/test/cluster"
)

// Stage is three nodes with sample data for every feature.
type Stage struct {
	cluster *cluster.Cluster
	// Extra is how many agents there are beside the crowd, each with one request.
	Extra int
}

// The nodes, and what the crowd uses.
var (
	nodeNames = []string{"amber", "birch", "cedar"}
	services  = []string{"checkout", "research", "support", "summarise", "translate", "triage"}
	chats     = []string{"chat:acme", "chat:globex", "chat:initech", "chat:umbrella", "chat:hooli"}
)

const (
	poolName = "gpt-4o"
	scraper  = "agent:scraper" // is denied most of the time
)

// Open starts the nodes with data below dir and stores the sample data. With hasPast, each node begins with a history of calls.
func Open(ctx context.Context, bin, dir string, extra int, hasPast bool) (*Stage, error) {
	s := &Stage{cluster: cluster.New(bin, dir, "--cluster", "demo"), Extra: extra}
	for _, name := range nodeNames {
		n, err := s.cluster.Add(name)
		if err == nil && hasPast {
			err = plantPast(n.DataDir())
		}
		if err != nil {
			return nil, err
		}
	}
	err := s.cluster.StartAll(ctx)
	if err == nil {
		err = s.furnish(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// Close kills the nodes.
func (s *Stage) Close() error { return s.cluster.Close() }

// URL is the address of a node's public listener.
func (s *Stage) URL(node int) string { return "http://" + s.cluster.Nodes()[node].HTTP }

// Node finds a node by name.
func (s *Stage) Node(name string) (*cluster.Node, error) {
	for _, n := range s.cluster.Nodes() {
		if n.Name == name {
			return n, nil
		}
	}
	return nil, fmt.Errorf("console: no node %q", name)
}

// furniture is the sample data that is stored before the traffic starts.
var furniture = [][3]string{
	{"PUT", "/v1/pools/own-gpu", `{"upstream":"ollama","max_calls":4}`},
	{"PUT", "/v1/pools/" + poolName, `{"capacity_per_second":60,"hard_max":90,"max_queue_delay_ms":800}`},
	{
		"PUT", "/v1/policies/chats",
		`{"match":"chat:*","capacity":60,"refill_rate":8,"interval_seconds":1,"pool":"gpt-4o","guarantee":6,"max_rate":40}`,
	},
	{"PUT", "/v1/policies/services", `{"match":"agent:*","capacity":5000,"refill_rate":2500000,"interval_seconds":3600}`},
	{"PUT", "/v1/policies/agent:scraper", `{"capacity":60,"refill_rate":60,"interval_seconds":60,"durability":"reserve"}`},
	{
		"PUT", "/v1/policies/paid",
		`{"match":"paid:*","capacity":50000,"refill_rate":1000000,"interval_seconds":86400,"durability":"reserve","floor":0}`,
	},
	{"PUT", "/v1/policies/acme", `{"limits":[{"name":"spend","unit":"money","capacity":"25","window":{"unit":"month"},"warn_at":[0.8]}]}`},
	{
		"PUT", "/v1/policies/research",
		`{"parent":"acme","limits":[{"name":"tokens","capacity":5000,"window":{"unit":"month"}},{"name":"open","unit":"concurrency","capacity":10}]}`,
	},
	{
		"PUT", "/v1/policies/researchers",
		`{"match":"research-*","parent":"research","capacity":9000,"refill_rate":9000,"interval_seconds":60,"limits":[{"name":"trial","unit":"requests","capacity":1,"refill_rate":1,"interval_seconds":86400,"shadow":true}]}`,
	},
	{"POST", "/v1/agents/research-1/consume", `{"tokens":4400,"amounts":{"money":"21.40"}}`},
	{"POST", "/v1/agents/research-1/reservations", `{"tokens":400,"ttl_seconds":3600}`},
	{"POST", "/v1/agents/research-1/reservations", `{"tokens":200,"ttl_seconds":1800,"on_expiry":"cancel"}`},
	{"PUT", "/v1/prices/gpt-4*", `{"currency":"USD","input_per_million":"2.50","cached_input_per_million":"1.25","output_per_million":"10"}`},
	{"PUT", "/v1/prices/small-*", `{"currency":"USD","input_per_million":"0.15","output_per_million":"0.60","per_request":"0.0001"}`},
	{"PUT", "/v1/tenants/globex", `{"quota":{"requests_per_second":500,"agents":1000,"kv_bytes":10000000,"watchers":20}}`},
	{"PUT", "/v1/kv/config%2Fmodels", `{"default":"gpt-4o","fallback":["small-1"],"timeout_ms":20000}`},
	{"PUT", "/v1/kv/config%2Fgreeting?ttl_seconds=86400", `"Good morning"`},
	{"POST", "/v1/kv/count:sessions/increment", `{"by":1204}`},
	{"POST", "/v1/kv/count:errors/increment", `{"by":3}`},
}

func (s *Stage) furnish(ctx context.Context) error {
	for _, f := range furniture {
		if err := s.ask(ctx, f[0], f[1], f[2]); err != nil {
			return err
		}
	}
	for i, service := range services {
		for event := range 3 {
			body := fmt.Sprintf(`{"event_id":"%s-%d","agent":"agent:%[1]s","model":"%[3]s","input_tokens":%[4]d,"cached_input_tokens":%[5]d,"output_tokens":%[6]d,"requests":%[7]d}`,
				service, event, []string{"gpt-4o", "small-1", "gpt-4o-mini"}[event], 412_000*(i+1)+event*31_000, 90_000*i, 71_000*(i+2),
				130*(i+1)+event)
			if err := s.ask(ctx, "POST", "/v1/usage", body); err != nil {
				return err
			}
		}
	}
	if err := s.history(ctx); err != nil {
		return err
	}
	return s.people(ctx)
}

// teams have a monthly budget, and members that each use one model.
var teams = []struct {
	name    string
	budget  int
	members []string
	model   string
}{
	{"engineering", 1650, []string{"reviewer", "coder", "tester"}, "claude-sonnet-4-5"},
	{"helpdesk", 800, []string{"triage", "writer"}, "gpt-5"},
	{"marketing", 600, []string{"writer"}, "gemini-2.5-pro"},
}

// history adds the usage of the teams for a month, with less of it on weekends.
func (s *Stage) history(ctx context.Context) error {
	calls := [][3]string{{"PUT", "/v1/usage/closing", `{"days":35,"backfill":true}`}}
	var events []string
	random := rand.New(rand.NewPCG(1, 1))
	for i, team := range teams {
		budget := fmt.Sprintf(`{"limits":[{"name":"spend","unit":"money","capacity":%d,"window":{"unit":"month"}}]}`, team.budget)
		price := fmt.Sprintf(`{"currency":"USD","input_per_million":%d,"output_per_million":12,"effective_from":"2020-01-01T00:00:00Z"}`, 3-i)
		calls = append(calls, [3]string{"PUT", "/v1/policies/" + team.name, budget}, [3]string{"PUT", "/v1/prices/" + team.model, price})
		for _, member := range team.members {
			own := fmt.Sprintf(`{"parent":%q,"limits":[{"name":"month","unit":"money","capacity":900,"window":{"unit":"month"}}]}`, team.name)
			calls = append(calls, [3]string{"PUT", "/v1/policies/" + team.name + "-" + member, own})
		}
		for age := range 33 {
			at := time.Now().UTC().AddDate(0, 0, -age)
			for k, member := range team.members {
				requests := (160 - 2*age + random.IntN(90)) * (4 - k) / 4
				if at.Weekday() == time.Saturday || at.Weekday() == time.Sunday {
					requests /= 3
				}
				events = append(events, fmt.Sprintf(
					`{"event_id":"%d","agent":"%s-%s","model":%q,"input_tokens":%d,"output_tokens":%d,"requests":%d,"occurred_at":%q,"consume":true}`,
					len(events), team.name, member, team.model, 45_000*requests, 3_100*requests, 4*requests, at.Format(time.RFC3339)))
			}
		}
	}
	for _, c := range append(calls, [3]string{"POST", "/v1/usage", `{"events":[` + strings.Join(events, ",") + `]}`}) {
		if err := s.ask(ctx, c[0], c[1], c[2]); err != nil {
			return err
		}
	}
	return nil
}

// people adds agents with one request each, in batches, at the last node. The pictures show the first node.
func (s *Stage) people(ctx context.Context) error {
	const batch = 5000
	for first := 0; first < s.Extra; first += batch {
		var b strings.Builder
		b.WriteString(`{"checks":[`)
		for i := first; i < min(first+batch, s.Extra); i++ {
			if i > first {
				b.WriteByte(',')
			}
			fmt.Fprintf(&b, `{"agent":"user:%06d","tokens":%d}`, i, i%700+1)
		}
		b.WriteString("]}")
		if err := s.askAt(ctx, len(nodeNames)-1, "POST", "/v1/consume", b.String()); err != nil {
			return err
		}
	}
	return nil
}

// ask makes one request of the first node.
func (s *Stage) ask(ctx context.Context, method, path, body string) error {
	return s.askAt(ctx, 0, method, path, body)
}

func (s *Stage) askAt(ctx context.Context, node int, method, path, body string) error {
	req, err := http.NewRequestWithContext(ctx, method, s.URL(node)+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode >= 300 {
		err = fmt.Errorf("console: %s %s: %s %s", method, path, resp.Status, text)
	}
	return err
}
