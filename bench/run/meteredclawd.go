package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"slices"
	"strings"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
)

// clawdSeller is a cluster. The callers use all nodes.
type clawdSeller struct {
	nodes   []*keyedNode
	conns   []*leanConn      // one for each caller
	clients []*client.Client // with the default retries, and so with idempotency keys
}

func (b *bench) startClawdSeller(ctx context.Context, binary string, count int) (*clawdSeller, error) {
	defer b.useBinary(binary)()
	nodes, err := b.startKeyedNodes(ctx, true, count)
	if err != nil {
		return nil, err
	}
	if err := offerPlan(ctx, nodes[0].Client, b.agents); err != nil {
		return nil, err
	}
	s := &clawdSeller{nodes: nodes}
	for caller := range b.connections {
		s.conns = append(s.conns, &leanConn{node: nodes[caller%count]})
	}
	ctx, cancel := context.WithTimeout(ctx, readyLimit)
	defer cancel()
	for _, n := range nodes {
		c, err := n.newClient(client.Options{})
		if err != nil {
			return nil, err
		}
		s.clients = append(s.clients, c)
		err = cluster.Until(ctx, func(ctx context.Context) error {
			_, err := c.Agents.Assignment(ctx, buyerName(b.agents-1))
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return s, settle(ctx, s.processes())
}

// planLimits are the limits of the plan that all customers have. They deny no call.
const planLimits = `"limits":[{"name":"rate","unit":"requests","capacity":1000000,"refill_rate":1000000,"interval_seconds":60},` +
	`{"name":"monthly","capacity":1000000000,"window":{"unit":"month"}},{"name":"parallel","unit":"concurrency","capacity":10}]`

// offerPlan stores a plan and a price, and assigns the customers.
func offerPlan(ctx context.Context, c *client.Client, customers int) error {
	var plan client.Policy
	errJSON := json.Unmarshal([]byte(`{"name":"pro",`+planLimits+"}"), &plan)
	_, errPlan := c.Policies.Put(ctx, plan)
	_, errPrice := c.Prices.Put(ctx, client.Price{Model: soldModel, Currency: "USD", InputPerMillion: 3 * rating.Unit, OutputPerMillion: 15 * rating.Unit})
	if err := errors.Join(errJSON, errPlan, errPrice); err != nil {
		return err
	}
	list := make([]client.Assignment, customers)
	for i := range list {
		list[i] = client.Assignment{Agent: buyerName(i), Policy: plan.Name, MonthStart: 1 + i%28}
	}
	for part := range slices.Chunk(list, wire.MaxAssignments) {
		if _, err := c.Agents.AssignMany(ctx, part); err != nil {
			return err
		}
	}
	return nil
}

func (s *clawdSeller) sell(ctx context.Context, caller int, call meteredCall) error {
	if !call.byGoClient {
		return s.conns[caller].sell(ctx, call)
	}
	holds := s.clients[caller%len(s.clients)].Holds
	d, err := holds.Create(ctx, buyerName(call.customer), client.HoldRequest{Tokens: new(int64(reservedTokens))})
	if err != nil {
		return err
	}
	if !d.Allowed || len(d.Limits) != 3 {
		return fmt.Errorf("a reservation has not passed the three limits of the plan: %+v", d)
	}
	usage := client.HoldUsage{Model: soldModel, Usage: rating.Usage{InputTokens: call.input, OutputTokens: call.output}}
	_, err = holds.SettleWith(ctx, d.ID, client.Settlement{Usage: &usage})
	return err
}

func (s *clawdSeller) processes() (procs []*process.Process) {
	for _, n := range s.nodes {
		procs = append(procs, n.proc)
	}
	return procs
}

// sum adds some series of all nodes.
func (s *clawdSeller) sum(ctx context.Context, series ...string) (total float64, err error) {
	for _, n := range s.nodes {
		for _, name := range series {
			value, err := n.metric(ctx, name)
			if err != nil {
				return 0, err
			}
			total += value
		}
	}
	return total, nil
}

func (s *clawdSeller) billed(ctx context.Context) (float64, error) {
	events, errEvents := s.sum(ctx, "clawd_usage_events_total")
	unpriced, err := s.sum(ctx, "clawd_usage_unpriced_total")
	return events - unpriced, errors.Join(errEvents, err)
}

func (s *clawdSeller) replicated(ctx context.Context) (float64, error) {
	return s.sum(ctx, "clawd_push_bytes_total", "clawd_pull_bytes_total")
}

// serviceSeller is a node behind examples/plans. Only the CPU time of the node counts.
type serviceSeller struct {
	*clawdSeller
	url  string
	http *http.Client
}

// startReleasedService starts the example of the last release, with the binary of -before.
func (b *bench) startReleasedService(ctx context.Context) (*serviceSeller, error) {
	source, err := exec.CommandContext(ctx, "tools/previous-source.sh").Output()
	if err != nil {
		return nil, fmt.Errorf("unpack the last release: %w", err)
	}
	return b.startService(ctx, b.before, strings.TrimSpace(string(source)))
}

// startService builds the example of a source tree, and starts it with a node.
func (b *bench) startService(ctx context.Context, binary, source string) (*serviceSeller, error) {
	example := b.dir("plans")
	if out, err := exec.CommandContext(ctx, "go", "build", "-C", source, "-o", example, "./examples/plans").CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build the example: %w\n%s", err, out)
	}
	addr, errAddr := process.FreeAddr()
	behind, err := b.startClawdSeller(ctx, binary, 1)
	if err := errors.Join(errAddr, err); err != nil {
		return nil, err
	}
	n := behind.nodes[0]
	p, err := b.start("plans", "env", "SSL_CERT_FILE="+n.authority, "OPENCLAW_API_KEY="+n.key, example, "--http-addr", addr, "--clawd", n.url)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{MaxIdleConnsPerHost: b.connections}
	return &serviceSeller{behind, "http://" + addr, &http.Client{Transport: transport}}, listens(ctx, p, addr)
}

func (s *serviceSeller) sell(ctx context.Context, _ int, call meteredCall) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprintf("%s/customers/%d/primes?count=5", s.url, call.customer), nil)
	if err != nil {
		return err
	}
	resp, err := s.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("the example answered %s: %s", resp.Status, body)
	}
	return err
}
