package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/bench/load"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/process"
)

// The quota of the noisy tenant, and the multiple of it that the tenant offers. With this quota, the generator alone
// does not saturate a small machine.
const (
	noisyQuota  = 200 // requests a second
	noisyFactor = 50
	quietRate   = 1000 // requests a second
	noisyChecks = 100  // of a batch
	lead        = 200 * time.Millisecond
)

// noise is the load of one tenant while another makes its calls.
type noise struct {
	name, label string
	addr        string // "" = nothing at all
	perSecond   float64
	request     func(uint64) []byte
}

// beside is a load of the quiet tenant beside a noise.
type beside struct {
	noise  string
	round  int
	quiet  *load.Result
	noisy  *load.Result
	cpu    time.Duration // of the node
	took   time.Duration
	others float64
}

func (s *beside) p99() float64 { return float64(s.quiet.Latency.Quantile(0.99)) }

// neighbour measures how far a tenant that offers fifty times its quota changes another tenant's latency.
func neighbour(ctx context.Context, b *bench) (section, error) {
	sink, err := b.startBaseline(ctx, "fasthttp", "fasthttp, no-op")
	if err != nil {
		return section{}, err
	}
	nodes, err := b.startNodes(ctx, 1)
	if err != nil {
		return section{}, err
	}
	n := nodes[0]
	keys, err := n.settleTenants(ctx)
	if err != nil {
		return section{}, err
	}
	noises := b.noises(strings.TrimPrefix(n.url, "http://"), strings.TrimPrefix(sink.url, "http://"), keys["noisy"])
	quiet := load.Agents(fullAgents, b.agents, "Authorization: Bearer "+keys["quiet"])
	samples, err := b.besides(ctx, n, noises, quiet)
	if err != nil {
		return section{}, err
	}
	return b.neighbourSection(noises, samples), nil
}

// settleTenants makes two tenants, one with a quota, and returns their keys.
func (n *node) settleTenants(ctx context.Context) (map[string]string, error) {
	admin, err := n.firstKey(ctx)
	if err != nil {
		return nil, err
	}
	if n.Client, err = client.New(n.url, client.Options{MaxRetries: -1, APIKey: admin}); err != nil {
		return nil, err
	}
	if _, err := n.Tenants.Put(ctx, "noisy", client.Quota{RequestsPerSecond: noisyQuota}); err != nil {
		return nil, err
	}
	keys := map[string]string{}
	for _, tenant := range []string{"quiet", "noisy"} {
		k, err := n.Keys.Create(ctx, client.NewAPIKey{Role: "tenant-admin", Tenant: tenant})
		if err != nil {
			return nil, err
		}
		keys[tenant] = k.Key
		own, err := client.New(n.url, client.Options{MaxRetries: -1, APIKey: k.Key})
		if err == nil {
			_, err = own.Policies.Put(ctx, client.Policy{
				Name: "full", Match: fullAgents + "-*", Capacity: fullCapacity, RefillRate: ratelimit.Whole(1000), IntervalSeconds: ratelimit.Whole(1),
			})
		}
		if err != nil {
			return nil, err
		}
	}
	return keys, nil
}

// firstKey creates the first admin key. Only the command line can prove that it belongs to
// the owner of the node.
func (n *node) firstKey(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, n.argv[0], "key", "create", "--addr", n.url, "--role", "admin", "-o", "json").Output()
	if err != nil {
		return "", fmt.Errorf("create the first key: %w", err)
	}
	var created client.APIKey
	err = json.Unmarshal(out, &created)
	return created.Key, err
}

func (b *bench) noises(addr, sink, key string) []noise {
	const offered = noisyQuota * noisyFactor
	auth := "Authorization: Bearer " + key
	calls := load.Agents(fullAgents, b.agents, auth)
	return []noise{
		{name: "alone", label: "nothing"},
		{name: "control", label: "nothing, measured again as a control"},
		{name: "elsewhere", label: "the calls of the next line, to a no-op server of the same machine", addr: sink, perSecond: offered, request: calls},
		{name: "calls", label: "`POST /v1/agents/{agent}/consume`", addr: addr, perSecond: offered, request: calls},
		{name: "batches", label: fmt.Sprintf("`POST /v1/consume` of %d checks", noisyChecks), addr: addr, perSecond: offered / noisyChecks, request: batchOf(noisyChecks, auth)},
		{name: "reads", label: "`GET /v1/agents/{agent}`", addr: addr, perSecond: offered, request: readOf(auth)},
	}
}

func batchOf(checks int, field string) func(uint64) []byte {
	var body strings.Builder
	body.WriteString(`{"checks":[`)
	for i := range checks {
		if i > 0 {
			body.WriteByte(',')
		}
		fmt.Fprintf(&body, `{"agent":"%s-%05d"}`, fullAgents, i)
	}
	body.WriteString(`]}`)
	text := fmt.Appendf(nil, "POST /v1/consume HTTP/1.1\r\nHost: bench\r\n%s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", field, body.Len(), body.String())
	return func(uint64) []byte { return text }
}

func readOf(field string) func(uint64) []byte {
	text := fmt.Appendf(nil, "GET /v1/agents/%s-00001 HTTP/1.1\r\nHost: bench\r\n%s\r\n\r\n", fullAgents, field)
	return func(uint64) []byte { return text }
}

// besides runs the noises in turn for each round, after a warm-up round.
func (b *bench) besides(ctx context.Context, n *node, noises []noise, quiet func(uint64) []byte) ([]*beside, error) {
	var all []*beside
	times := 4 * b.options.rounds // in seven rounds, even the control without any load can exceed the bound
	for round := range times + 1 {
		for i := range noises {
			noise := noises[(i+round)%len(noises)]
			s, err := b.beside(ctx, n, noise, quiet)
			if err != nil {
				return nil, fmt.Errorf("%s, round %d: %w", noise.name, round, err)
			}
			if round == 0 {
				continue
			}
			s.round = round - 1
			all = append(all, s)
			b.say("round %d/%d  %-9s p50 %-8s p99 %-8s others %2.0f %%", round, times, noise.name,
				latency(s.quiet.Latency.Quantile(0.5)), latency(s.quiet.Latency.Quantile(0.99)), 100*s.others)
		}
	}
	return all, nil
}

// beside runs one load. The noise begins before the quiet tenant's calls and ends after them.
func (b *bench) beside(ctx context.Context, n *node, o noise, quiet func(uint64) []byte) (*beside, error) {
	if err := settle(ctx, []*process.Process{n.proc}); err != nil {
		return nil, err
	}
	busy, err := machineUsage()
	if err != nil {
		return nil, err
	}
	cpu, err := cpuOf([]*process.Process{n.proc})
	if err != nil {
		return nil, err
	}
	s := &beside{noise: o.name, noisy: &load.Result{}}
	began := time.Now()
	var group sync.WaitGroup
	var failed error
	if o.addr != "" {
		group.Go(func() {
			s.noisy, failed = load.Run(ctx, load.Options{
				Addr: o.addr, Rate: o.perSecond, Duration: b.duration + 2*lead, Connections: b.connections, Request: o.request, Punctual: true,
			})
		})
	}
	wait(ctx, lead)
	s.quiet, err = load.Run(ctx, load.Options{
		Addr: strings.TrimPrefix(n.url, "http://"), Rate: quietRate, Duration: b.duration, Connections: 16, Request: quiet,
	})
	group.Wait()
	if err = errors.Join(err, failed); err != nil {
		return nil, err
	}
	s.took = time.Since(began)
	cpuAfter, err := cpuOf([]*process.Process{n.proc})
	if err != nil {
		return nil, err
	}
	after, err := machineUsage()
	if err != nil {
		return nil, err
	}
	s.cpu = cpuAfter - cpu
	s.others = others(busy, after, s.cpu+s.quiet.CPU+s.noisy.CPU).Seconds() / (s.took.Seconds() * float64(runtime.NumCPU()))
	if s.quiet.Refused > 0 {
		return nil, fmt.Errorf("%d of %d calls of the quiet tenant were refused", s.quiet.Refused, s.quiet.Due)
	}
	if s.quiet.Lost > 0 { // the machine stalled for longer than the generator waits; the note below the table reports it
		b.say("%d of %d calls of the quiet tenant were not answered in time", s.quiet.Lost, s.quiet.Due)
	}
	return s, ctx.Err()
}

// wait lets the noise begin.
func wait(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// undisturbed returns the samples of the rounds that count; see rounds.
func undisturbed(all []*beside) (kept []*beside, told string) {
	noisy := map[int]bool{}
	for _, s := range all {
		if s.noise != "elsewhere" { // the no-op server is not accounted for
			noisy[s.round] = noisy[s.round] || s.others > quiet
		}
	}
	r := rounds{ran: len(noisy)}
	for _, bad := range noisy {
		if bad {
			r.dropped++
		}
	}
	if r.ran-r.dropped < min(enough, r.ran) {
		r.dropped, r.disturbed = 0, true
		return all, r.String()
	}
	for _, s := range all {
		if !noisy[s.round] {
			kept = append(kept, s)
		}
	}
	return kept, r.String()
}

func (b *bench) neighbourSection(noises []noise, all []*beside) section {
	samples, told := undisturbed(all)
	each := func(name string, f func(*beside) float64) (list []float64) {
		for _, s := range samples {
			if s.noise == name {
				list = append(list, f(s))
			}
		}
		return list
	}
	ratios := func(name string) []float64 {
		list, alone := each(name, (*beside).p99), each("alone", (*beside).p99)
		for i := range list {
			list[i] /= alone[i]
		}
		return list
	}
	cores := func(s *beside) float64 { return s.cpu.Seconds() / s.took.Seconds() }
	s := section{Setup: fmt.Sprintf("One node. A quiet tenant makes %d calls a second in an open loop, each counted from when it was due, beside a tenant whose quota is %d requests a second and that "+
		"offers %d times as much, in an open loop, too, over connections of its own. Both generators are threads of the same machine: the quota is chosen so that their work does not fill it, "+
		"and one line shows what they cost when the noise goes elsewhere. The noises take turns in every round; the ratio is the median of the rounds (least–greatest). %s.",
		quietRate, noisyQuota, noisyFactor, told)}
	s.head("what the noisy tenant does", "asked a second", "refused", "node's CPU, cores", "quiet p50", "quiet p99", "p99 ÷ alone")
	for _, o := range noises {
		asked, refused := "–", "–"
		if o.addr != "" {
			asked = fmt.Sprintf("%.0f", median(each(o.name, func(s *beside) float64 { return float64(s.noisy.Due) / (b.duration + 2*lead).Seconds() })))
			refused = fmt.Sprintf("%.1f %%", 100*median(each(o.name, func(s *beside) float64 { return float64(s.noisy.Refused) / float64(max(1, s.noisy.Due)) })))
		}
		p50 := each(o.name, func(s *beside) float64 { return float64(s.quiet.Latency.Quantile(0.5)) })
		s.row(o.label, asked, refused, fmt.Sprintf("%.2f", median(each(o.name, cores))), latency(time.Duration(median(p50))),
			latency(time.Duration(median(each(o.name, (*beside).p99)))), spread(ratios(o.name)))
		if o.addr != "" && o.name != "elsewhere" {
			s.Goals = append(s.Goals, goal.AtMost("p99 beside "+o.label+" ÷ alone", median(ratios(o.name)), 1.2, "%.2f"))
		}
	}
	if lost, due := lostOf(samples); lost > 0 {
		s.note("%d of %d calls of the quiet tenant were still without an answer 5 s after the load; latencies are those of the others.", lost, due)
	}
	return s
}

func lostOf(samples []*beside) (lost, due uint64) {
	for _, s := range samples {
		lost, due = lost+s.quiet.Lost, due+s.quiet.Due
	}
	return lost, due
}
