package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/clawd/bench/load"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
)

const (
	// steadyTurn is the length of one load. A few of them include garbage collections and compactions.
	steadyTurn = 10 * time.Second
	// chartHeap gives a node the memory bounds of the 2 GiB that the Helm chart sets.
	chartHeap = "GOMEMLIMIT=1536MiB"
	// firstAgent makes the numbers of all agents equally long. Its first digit precedes load.Number.
	firstAgent = 10_000_000
)

// steadyServer is a server or a cluster that gets calls for random agents at a constant rate.
type steadyServer struct {
	label   string
	agents  int
	procs   []*process.Process
	nodes   []*keyedNode // none for Redis
	options load.Options
	beside  func(context.Context) error // a further load of one turn; may be nil

	sum                      load.Result
	p99s, others             []float64 // of each turn: µs, and the share of the machine
	cpu                      time.Duration
	collections, compactions float64 // of the first node
	resident                 float64 // bytes of the largest process after the last turn
}

// steadyClawd starts a cluster in which each agent has called each node.
func (b *bench) steadyClawd(ctx context.Context, label string, count, agents int) (*steadyServer, error) {
	b.env = []string{chartHeap}
	defer func() { b.env = nil }()
	nodes, err := b.startKeyedNodes(ctx, false, count)
	if err != nil {
		return nil, err
	}
	v := &steadyServer{label: label, agents: agents, nodes: nodes}
	var addrs []string
	for _, n := range nodes {
		v.procs = append(v.procs, n.proc)
		addrs = append(addrs, strings.TrimPrefix(n.url, "http://"))
	}
	request := load.Consume(fullAgents+"-1"+load.Number, "Authorization: Bearer "+nodes[0].key)
	v.options = load.Options{Addr: addrs[0], More: addrs[1:], Request: load.Random(request, agents, 1)}
	for _, n := range nodes {
		b.say("%s: %d agents call %s", label, agents, n.url)
		if err := v.introduce(ctx, n); err != nil {
			return nil, err
		}
	}
	return v, nil
}

// introduce lets each agent call a node, and waits until the peers have merged those calls.
func (v *steadyServer) introduce(ctx context.Context, n *keyedNode) error {
	ready, cancel := context.WithTimeout(ctx, readyLimit)
	defer cancel()
	err := cluster.Until(ready, func(ctx context.Context) error {
		_, err := n.Policies.Get(ctx, "full")
		return err
	})
	const size = 1000
	for from := 0; from < v.agents && err == nil; from += size {
		err = n.consumeBatch(ctx, fullAgents, min(size, v.agents-from), func(i int) int { return firstAgent + from + i })
	}
	if err != nil {
		return err
	}
	return settle(ctx, v.procs)
}

// addMeteredCalls gives the node of v a plan, customers, and their calls in each turn.
func (b *bench) addMeteredCalls(ctx context.Context, v *steadyServer) error {
	seller := &clawdSeller{nodes: v.nodes}
	calls := callLoad{calls: meteredRate * int(steadyTurn.Seconds()), callers: 16, perSecond: meteredRate}
	for range calls.callers {
		seller.conns = append(seller.conns, &leanConn{node: v.nodes[0]})
	}
	v.beside = func(ctx context.Context) error {
		_, err := calls.run(ctx, seller, b.agents, v.sum.Due)
		return err
	}
	return offerPlan(ctx, v.nodes[0].Client, b.agents)
}

// steadyRedis starts a Redis with a million buckets, and its replicas.
func (b *bench) steadyRedis(ctx context.Context, label string, count int) (*steadyServer, error) {
	var r redisSeller
	port, err := r.start(ctx, b, b.dir("redis"), "--appendfsync", "everysec", "--repl-diskless-sync-delay", "0")
	for i := 1; i < count && err == nil; i++ {
		_, err = r.start(ctx, b, b.dir("redis"), "--appendfsync", "everysec", "--replicaof", "127.0.0.1", port)
	}
	if err != nil {
		return nil, err
	}
	addr := net.JoinHostPort("127.0.0.1", port)
	script, err := fillRedis(ctx, addr, count-1)
	if err != nil {
		return nil, err
	}
	command := []string{"EVALSHA", script, "1", "agent:1" + load.Number, "999999999", "1000", strconv.FormatInt(time.Now().UnixMilli(), 10), "1"}
	options := load.Options{Addr: addr, Redis: true, Request: load.Random(appendCommand(nil, command, 0), million, 1)}
	return &steadyServer{label: label, agents: million, procs: r.procs, options: options}, settle(ctx, r.procs)
}

// fillRedis stores a million buckets as bucketScript writes them, and returns the ID of that script.
func fillRedis(ctx context.Context, addr string, replicas int) (id string, err error) {
	script, errScript := os.ReadFile(bucketScript)
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err := errors.Join(errScript, err); err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }() // every reply is read
	c := &redisConn{conn, bufio.NewReader(conn)}
	const size = 50_000
	const fill = `for i = ARGV[1], ARGV[2] do
		redis.call('HSET', 'agent:' .. i, 'level', 999999998, 'at', ARGV[3])
		redis.call('PEXPIRE', 'agent:' .. i, 86400000)
	end return 'OK'`
	for from := firstAgent; from < firstAgent+million && err == nil; from += size {
		err = c.expect("OK", "EVAL", fill, 0, from, from+size-1, time.Now().UnixMilli())
	}
	if err := errors.Join(err, c.expect(strconv.Itoa(replicas), "WAIT", replicas, readyLimit.Milliseconds())); err != nil {
		return "", err
	}
	return c.do("SCRIPT", "LOAD", string(script))
}

// send sends one load, and returns it with the CPU time of the server. That time includes the
// background work that follows the load.
func (v *steadyServer) send(ctx context.Context, b *bench, rate float64, d time.Duration, isClosed bool) (*load.Result, time.Duration, error) {
	o := v.options
	o.Rate, o.Duration, o.Connections, o.Punctual = rate, d, b.connections, isClosed
	before, errBefore := cpuOf(v.procs)
	besideEnded := make(chan error, 1)
	if v.beside == nil {
		besideEnded <- nil
	} else {
		go func() { besideEnded <- v.beside(ctx) }()
	}
	res, err := load.Run(ctx, o)
	err = errors.Join(errBefore, err, <-besideEnded, settle(ctx, v.procs))
	after, errAfter := cpuOf(v.procs)
	return res, after - before, errors.Join(err, errAfter)
}

// turn measures one load at a rate.
func (v *steadyServer) turn(ctx context.Context, b *bench, rate float64) error {
	errCounts := v.countBackgroundWork(ctx, -1)
	machineBefore, errMachine := machineUsage()
	ownBefore, errOwn := ownCPU()
	res, cpu, err := v.send(ctx, b, rate, steadyTurn, false)
	if err := errors.Join(errCounts, errMachine, errOwn, err); err != nil {
		return fmt.Errorf("%s: %w", v.label, err)
	}
	machineAfter, errMachine := machineUsage()
	ownAfter, errOwn := ownCPU()
	disturbance := others(machineBefore, machineAfter, cpu+ownAfter-ownBefore)
	v.others = append(v.others, disturbance.Seconds()/res.Elapsed.Seconds()/float64(runtime.NumCPU()))
	p99 := res.Latency.Quantile(0.99)
	v.p99s = append(v.p99s, float64(p99.Microseconds()))
	v.cpu += cpu
	v.sum.Due += res.Due
	v.sum.Answered += res.Answered
	v.sum.Latency.Merge(&res.Latency)
	b.say("%-45s %7d agents: p50 %-8s p99 %-8s CPU %.2f s", v.label, v.agents, latency(res.Latency.Quantile(0.5)), latency(p99), cpu.Seconds())
	return errors.Join(errMachine, errOwn, v.countBackgroundWork(ctx, +1))
}

func (v *steadyServer) measureMemory() error {
	for _, p := range v.procs {
		resident, err := residentBytes(p.PID())
		if err != nil {
			return err
		}
		v.resident = max(v.resident, resident)
	}
	return nil
}

// countBackgroundWork adds the counters of the first node with a sign: -1 before a turn, and +1 after it.
func (v *steadyServer) countBackgroundWork(ctx context.Context, sign float64) error {
	if len(v.nodes) == 0 {
		return nil
	}
	collections, errCollections := v.nodes[0].metric(ctx, "go_gc_duration_seconds_count")
	compactions, err := v.nodes[0].metric(ctx, "clawd_storage_compactions_total")
	v.collections += sign * collections
	v.compactions += sign * compactions
	return errors.Join(errCollections, err)
}

// saturate sends each call as soon as a connection is free, and returns the calls per second and
// the CPU time of each in µs.
func (v *steadyServer) saturate(ctx context.Context, b *bench, d time.Duration) (perSecond, cpuMicros float64, err error) {
	const unreachableRate = 1e7
	res, cpu, err := v.send(ctx, b, unreachableRate, d, true)
	if err != nil {
		return 0, 0, err
	}
	if res.Answered != res.Due {
		return 0, 0, fmt.Errorf("%s has allowed %d of %d calls", v.label, res.Answered, res.Due)
	}
	return float64(res.Answered) / res.Elapsed.Seconds(), float64(cpu.Microseconds()) / float64(res.Answered), nil
}

// cpuPerCall is a mean in µs, so that it includes the turns with a compaction.
func (v *steadyServer) cpuPerCall() float64 {
	return float64(v.cpu.Microseconds()) / float64(v.sum.Due)
}

func (v *steadyServer) row() []string {
	all := &v.sum.Latency
	return []string{
		v.label, strconv.Itoa(v.agents), latency(all.Quantile(0.5)),
		fmt.Sprintf("%s (%s–%s)", micros(median(v.p99s)), micros(slices.Min(v.p99s)), micros(slices.Max(v.p99s))),
		latency(all.Quantile(0.99)), latency(all.Quantile(0.999)),
		fmt.Sprintf("%.1f", v.cpuPerCall()), fmt.Sprintf("%.0f", v.resident/1e6), fmt.Sprintf("%.0f %%", 100*median(v.others)),
	}
}
