package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/process"
)

const (
	sidecarAgents  = 1000
	sidecarStreams = 1000
	// alone ends the name of a target that gets one call at a time.
	alone = "-1"
)

var chatRequest = `{"model":"gpt-4o","max_tokens":500,"messages":[{"role":"system","content":"` +
	strings.Repeat("A rule for the model. ", 20) +
	`"},{"role":"user","content":"` + strings.Repeat(`A line of the question.\n`, 20) + `"}]}`

// sidecarPolicy gives each agent a limit of money in a mode, which no run reaches.
const sidecarPolicy = `{"name":"spend","match":"` + fullAgents + `-*",
	"limits":[{"name":"spend","unit":"money","capacity":"100000","window":{"unit":"month"},"mode":%q}]}`

// kindOfProxy divides the name of a target, such as "in-node+strict".
func kindOfProxy(name string) (kind, mode string) {
	kind, mode, _ = strings.Cut(name, "+")
	return kind, mode
}

// sidecarCost compares both kinds of sidecar with a proxy that limits nothing.
func sidecarCost(ctx context.Context, b *bench) (section, error) {
	proxies, err := b.startProxies(ctx)
	if err != nil {
		return section{}, err
	}
	targets, memory := slices.Clone(proxies), map[string]float64{}
	for _, t := range proxies {
		// Before the load, because the streams would reuse the memory of its garbage.
		if memory[t.name], err = memoryPerStream(ctx, t); err != nil {
			return section{}, fmt.Errorf("streams of %s: %w", t.name, err)
		}
		t.load = wrkLoad{
			script: "chat", connections: b.connections, duration: b.duration, agents: sidecarAgents,
			prefix: fullAgents, checks: 1, body: chatRequest,
		}
		single := *t
		single.name, single.load.connections = t.name+alone, 1
		targets = append(targets, &single)
	}
	r, err := b.rounds(ctx, targets, b.options.rounds)
	if err != nil {
		return section{}, err
	}
	s := section{Setup: fmt.Sprintf("Chat completions of %d bytes go to a model on loopback that answers at once. Each of the %d agents has a limit of money. We "+
		"measure calls per second and CPU time with %d connections, the p50 with one, and memory with %d open streams. %s.",
		len(chatRequest), sidecarAgents, b.connections, sidecarStreams, r)}
	s.head("proxy", "calls/s", "CPU µs/call", "CPU ÷ plain", "p50", "KiB/open stream")
	for _, t := range proxies {
		cpu, p50 := r.ratios(t.name, "proxy", sample.cpuPerRequest), r.median(t.name+alone, sample.p50)
		s.row(t.label, fmt.Sprintf("%.0f", r.median(t.name, sample.perSecond)), fmt.Sprintf("%.0f", r.median(t.name, sample.cpuPerRequest)),
			spread(cpu), micros(p50), fmt.Sprintf("%.0f", memory[t.name]/1024))
		if kind, _ := kindOfProxy(t.name); kind == "in-node" || kind == "standalone" {
			slower := median(r.ratios(t.name+alone, "proxy"+alone, sample.p50))
			s.Goals = append(s.Goals, goal.AtMost(t.label+": p50 ÷ a plain proxy", slower, 1.66, "%.2f").AimIf(t.label != "`clawd serve --sidecar-addr`"))
		}
	}
	s.note("The CPU time of a sidecar includes its node, which prices, holds, settles and stores each call. " +
		"The bill grew by one request for each answer.")
	s.note("Without its node, `clawd sidecar` takes %s times the CPU of the plain proxy.",
		spread(r.ratios("standalone+eventual", "proxy", sample.firstCPUPerRequest)))
	return s, nil
}

// startProxies starts a model, and all proxies in front of it.
func (b *bench) startProxies(ctx context.Context) ([]*target, error) {
	model, err := b.startBaseline(ctx, "model", "the model")
	if err != nil {
		return nil, err
	}
	proxies := []*target{
		{name: "proxy", label: "plain `httputil.ReverseProxy`"},
		{name: "pooled", label: "the same with a `BufferPool`, on one processor"},
		{name: "in-node+eventual", label: "`clawd serve --sidecar-addr`"},
		{name: "in-node+strict", label: "`clawd serve --sidecar-addr`, strict limit"},
		{name: "standalone+eventual", label: "`clawd sidecar`"},
		{name: "standalone+strict", label: "`clawd sidecar`, strict limit"},
	}
	for _, t := range proxies {
		addr, err := process.FreeAddr()
		if err != nil {
			return nil, err
		}
		t.url, t.answered = "http://"+addr, model.answered
		t.upstream = model.procs
		if err := b.startProxy(ctx, t, addr, model.url); err != nil {
			return nil, err
		}
		if err := listens(ctx, t.procs[0], addr); err != nil {
			return nil, err
		}
	}
	return proxies, nil
}

func (b *bench) startProxy(ctx context.Context, t *target, addr, model string) error {
	argv := []string{b.baseline, "-addr", addr, "-kind", t.name, "-upstream", model}
	switch kind, _ := kindOfProxy(t.name); kind {
	case "pooled":
		argv = append([]string{"env", "GOMAXPROCS=1"}, argv...) // as `clawd sidecar`
	case "in-node":
		_, err := b.startBilling(ctx, t, "--sidecar-addr", addr, "--sidecar-model", "openai="+model)
		return err
	case "standalone":
		n, err := b.startBilling(ctx, t)
		if err != nil {
			return err
		}
		argv = []string{b.clawd, "sidecar", "--addr", n.url, "--listen", addr, "--model", "openai=" + model, "--on-unavailable", "deny"}
	}
	p, err := b.start(t.name, argv...)
	t.procs = slices.Insert(t.procs, 0, p)
	return err
}

// startBilling starts the node of a sidecar. Its statement counts the calls that t has answered.
func (b *bench) startBilling(ctx context.Context, t *target, flags ...string) (*node, error) {
	n, err := b.newNode("n1", "", b.dir("data"))
	if err != nil {
		return nil, err
	}
	n.argv = append(n.argv, flags...)
	if err := n.start(ctx); err != nil {
		return nil, err
	}
	t.procs = append(t.procs, n.proc)
	t.answered = func(ctx context.Context) (calls tally, err error) {
		bill, err := n.Usage.WholeTenant(ctx, client.StatementOptions{})
		for _, item := range bill.Items {
			calls.total += item.Requests
		}
		if err == nil && calls.total > 0 && bill.Total == 0 {
			err = errors.New("the calls have no price")
		}
		return calls, err
	}
	price := client.Price{Model: "gpt-4o", Currency: "USD", InputPerMillion: 2 * rating.Unit, OutputPerMillion: 10 * rating.Unit}
	if _, err := n.Prices.Put(ctx, price); err != nil {
		return nil, err
	}
	var policy client.Policy
	_, mode := kindOfProxy(t.name)
	if err := json.Unmarshal(fmt.Appendf(nil, sidecarPolicy, mode), &policy); err != nil {
		return nil, err
	}
	_, err = n.Policies.Put(ctx, policy)
	return n, err
}

// memoryPerStream returns by how many bytes each open stream lets a proxy grow.
func memoryPerStream(ctx context.Context, t *target) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, readyLimit)
	defer cancel() // closes the streams
	before, err := residentBytes(t.procs[0].PID())
	if err != nil {
		return 0, err
	}
	for i := range sidecarStreams {
		url := fmt.Sprintf("%s/agent/%s-%05d/openai/v1/chat/completions", t.url, fullAgents, i)
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(`{"stream":true,`+chatRequest[1:]))
		if err != nil {
			return 0, err
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return 0, err
		}
		if resp.StatusCode != http.StatusOK {
			return 0, fmt.Errorf("stream %d: %s", i, resp.Status)
		}
		if _, err := io.ReadFull(resp.Body, make([]byte, 1)); err != nil {
			return 0, err
		}
	}
	after, err := residentBytes(t.procs[0].PID())
	return (after - before) / sidecarStreams, err
}
