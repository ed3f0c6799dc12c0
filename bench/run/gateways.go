package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/test/process"
)

// checkEndpoint compares the check endpoint with the service that a gateway would call instead.
func checkEndpoint(ctx context.Context, b *bench) (section, error) {
	redis, err := b.startBaseline(ctx, "redis", "net/http + Redis with Lua")
	if err != nil {
		return section{}, err
	}
	n, addr, err := b.startWithGateway(ctx, "--check-addr")
	if err != nil {
		return section{}, err
	}
	if err := n.prepare(ctx); err != nil {
		return section{}, err
	}
	clawd := b.target("clawd", "clawd, check endpoint", n)
	clawd.url, clawd.load.script = "http://"+addr, "check"
	s, _, err := b.compareGateways(ctx, fmt.Sprintf("wrk in place of the gateway, with %d connections", b.connections), redis, clawd)
	return s, err
}

// envoyLimits is the configuration of both services. It denies no call.
const envoyLimits = "domain: bench\ndescriptors:\n- key: user\n  rate_limit: {unit: hour, requests_per_unit: 1000000000}\n"

// envoyService compares the rate limit service with envoyproxy/ratelimit, if -ratelimit names its binary.
func envoyService(ctx context.Context, b *bench) (section, error) {
	root := b.dir("ratelimit")
	file := filepath.Join(root, "bench", "config", "limits.yaml")
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return section{}, err
	}
	if err := os.WriteFile(file, []byte(envoyLimits), 0o600); err != nil {
		return section{}, err
	}
	n, addr, err := b.startWithGateway(ctx, "--envoy-addr")
	if err != nil {
		return section{}, err
	}
	if out, err := exec.CommandContext(ctx, b.clawd, "policy", "import", "--addr", n.url, "--from", "envoy", file).CombinedOutput(); err != nil {
		return section{}, fmt.Errorf("clawd policy import: %w: %s", err, out)
	}
	load := b.spread()
	load.instead = runEnvoyLoad
	clawd := &target{name: "clawd", label: "clawd", url: addr, procs: []*process.Process{n.proc}, answered: n.admitted, load: load}
	setup := fmt.Sprintf("A generator in place of Envoy, with %d calls in progress on %d connections, one descriptor a call and a limit per hour", b.connections, envoyConnections)
	if b.ratelimit == "" {
		s, _, err := b.compareGateways(ctx, setup, clawd)
		s.note("envoyproxy/ratelimit was not measured: pass its binary with `-ratelimit`.")
		return s, err
	}
	other, err := b.startRatelimit(ctx, root)
	if err != nil {
		return section{}, err
	}
	other.load = load
	s, r, err := b.compareGateways(ctx, setup, other, clawd)
	if err != nil {
		return s, err
	}
	s.note("`-ratelimit` names the binary of envoyproxy/ratelimit. It runs without statistics and with `REDIS_PIPELINE_WINDOW=150us`; its CPU includes that of Redis.")
	s.Goals = []goal.Goal{goal.AtLeast("decisions/s ÷ envoyproxy/ratelimit", median(r.ratios(clawd.name, other.name, sample.perSecond)), 3, "%.2f")}
	return s, nil
}

func (b *bench) compareGateways(ctx context.Context, setup string, targets ...*target) (section, rounds, error) {
	r, err := b.rounds(ctx, targets, b.options.rounds)
	if err != nil {
		return section{}, r, err
	}
	s := section{Setup: fmt.Sprintf("%s; same machine, %s a load, %d agents. %s; medians.", setup, b.duration, b.agents, r)}
	s.head("server", "decisions/s", "CPU µs/decision", "p50", "p99")
	for _, t := range targets {
		s.row(t.label, fmt.Sprintf("%.0f", r.median(t.name, sample.perSecond)), fmt.Sprintf("%.2f", r.median(t.name, sample.cpuPerRequest)),
			micros(r.median(t.name, sample.p50)), micros(r.median(t.name, sample.p99)))
	}
	return s, r, nil
}

// startWithGateway starts a node with the listener of a flag, and returns its address.
func (b *bench) startWithGateway(ctx context.Context, flag string, more ...string) (n *node, addr string, err error) {
	if addr, err = process.FreeAddr(); err != nil {
		return nil, "", err
	}
	if n, err = b.newNode("n1", "", b.dir("data")); err != nil {
		return nil, "", err
	}
	n.argv = slices.Concat(n.argv, []string{flag, addr}, more)
	return n, addr, n.start(ctx)
}

// startRatelimit starts envoyproxy/ratelimit and its Redis. By default, it would listen on all interfaces and send statistics.
func (b *bench) startRatelimit(ctx context.Context, root string) (*target, error) {
	redis, redisAddr, err := b.startRedis(ctx)
	if err != nil {
		return nil, err
	}
	argv := []string{
		"env", "-i", "RUNTIME_ROOT=" + root, "RUNTIME_SUBDIRECTORY=bench", "RUNTIME_WATCH_ROOT=false", "USE_STATSD=false", "DISABLE_STATS=true",
		"REDIS_SOCKET_TYPE=tcp", "REDIS_URL=" + redisAddr, "REDIS_PIPELINE_WINDOW=150us",
	}
	var addr string
	for _, listener := range []string{"", "DEBUG_", "GRPC_"} {
		if addr, err = process.FreeAddr(); err != nil {
			return nil, err
		}
		host, port, _ := net.SplitHostPort(addr)
		argv = append(argv, listener+"HOST="+host, listener+"PORT="+port)
	}
	p, err := b.start("ratelimit", append(argv, b.ratelimit)...)
	if err != nil {
		return nil, err
	}
	t := &target{name: "ratelimit", label: "envoyproxy/ratelimit + Redis", url: addr, procs: []*process.Process{p, redis}}
	t.answered = func(ctx context.Context) (tally, error) {
		n, err := (&redisServer{addr: redisAddr}).executed(ctx, "incrby")
		return tally{total: n}, err
	}
	return t, listens(ctx, p, addr)
}
