package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/bench/goal"
)

// The store has ten keys for each agent of the other parts.
const keysPerAgent, valueBytes = 10, 256

const keyPrefix = "key:"

var (
	storedValue = strings.Repeat("v", valueBytes)
	setCommand  = []string{"SET", keyPrefix + randomAgent, storedValue}

	incrementCommand = []string{"INCR", "counter:" + randomAgent}
)

// keyValueStore compares the key-value store with Redis, and with a consume call. With -before, it compares with that binary instead.
func keyValueStore(ctx context.Context, b *bench) (section, error) {
	s := section{Setup: fmt.Sprintf(
		"The store has %d keys with values of %d bytes, and the client has %d connections. Servers reply to a write when it is on disk, "+
			"except with `everysec` and `async`. The figures come from %d rounds.", keysPerAgent*b.agents, valueBytes, redisConnections, b.options.rounds)}
	s.head("operation", "server", "operations/s", "CPU µs/operation")
	comparisons := []func(context.Context, *section) error{b.storeBesideRedis, b.getBesideConsume}
	if b.before != "" {
		comparisons = []func(context.Context, *section) error{b.writesBesideBefore("sync"), b.writesBesideBefore("async")}
	}
	for _, compare := range comparisons {
		if err := compare(ctx, &s); err != nil {
			return section{}, err
		}
		if err := b.stopAll(); err != nil {
			return section{}, err
		}
	}
	return s, nil
}

func (s *section) storeRow(operation, server string, perSecond, cpu float64) {
	s.row(operation, server, fmt.Sprintf("%.0f", perSecond), fmt.Sprintf("%.1f", cpu))
}

func (b *bench) storeBesideRedis(ctx context.Context, s *section) error {
	d, err := b.startDurabilities(ctx)
	if err != nil {
		return err
	}
	defer b.loadAllKeys()()
	if err := fillEach(ctx, d.all(), b.agents); err != nil {
		return err
	}
	synchronous := []*redisServer{d.always, d.sync}
	many, one := redisLoad{pipeline: 1}, redisLoad{pipeline: 1, alone: true}
	rate := func(load redisLoad) float64 { return median(ratios(d.sync.perSecond[load], d.always.perSecond[load])) }
	for _, c := range []struct {
		by      string
		command []string
		servers []*redisServer
		load    redisLoad
		goal    func() goal.Goal
	}{
		{"redis-benchmark", setCommand, d.all(), many, func() goal.Goal { return d.asyncGoal("SET", many).AsAim() }},
		{"one client", setCommand, synchronous, one, func() goal.Goal {
			return goal.AtLeast("SET/s of one client ÷ Redis with always", rate(one), 0.6, "%.2f")
		}},
		{"redis-benchmark", incrementCommand, d.all(), many, func() goal.Goal { return d.asyncGoal("INCR", many) }},
		{"redis-benchmark", []string{"GET", keyPrefix + randomAgent}, synchronous, many, func() goal.Goal { return goal.AtLeast("GET/s ÷ Redis", rate(many), 1, "%.2f").AsAim() }},
	} {
		d.use(strings.ToLower(c.command[0]), c.command)
		if err := b.loadInTurns(ctx, c.servers, []redisLoad{c.load}); err != nil {
			return err
		}
		for _, t := range c.servers {
			s.storeRow("`"+c.command[0]+"` by "+c.by, t.label, median(t.perSecond[c.load]), median(t.cpu[c.load]))
		}
		if slices.Contains(c.servers, d.async) {
			what := "CPU time of `" + c.command[0] + "` with `async`"
			s.Ratios = append(s.Ratios, headlineRatio{what, d.async.cpu[c.load], d.everysec.cpu[c.load]})
		}
		s.Goals = append(s.Goals, c.goal())
	}
	return nil
}

// writesBesideBefore returns the comparison of SET and INCR with the binary of -before, at one
// value of --redis-durability.
func (b *bench) writesBesideBefore(durability string) func(context.Context, *section) error {
	return func(ctx context.Context, s *section) error {
		now, err := b.startForRedisClients(ctx, "--redis-durability", durability)
		if err != nil {
			return err
		}
		restore := b.useBinary(b.before)
		before, err := b.startForRedisClients(ctx, "--redis-durability", durability)
		restore()
		if err != nil {
			return err
		}
		now.label, before.label = "clawd", "clawd before"
		defer b.loadAllKeys()()
		if err := fillEach(ctx, []*redisServer{now, before}, b.agents); err != nil {
			return err
		}
		for _, command := range [][]string{setCommand, incrementCommand} {
			if err := b.commandBesideBefore(ctx, s, now, before, command, durability); err != nil {
				return err
			}
		}
		return nil
	}
}

func (b *bench) commandBesideBefore(ctx context.Context, s *section, now, before *redisServer, command []string, durability string) error {
	servers := []*redisServer{now, before}
	for _, server := range servers {
		server.command = command
		server.perSecond, server.cpu = nil, nil
	}
	loads := []redisLoad{{pipeline: 1}}
	if durability == "sync" { // one client then shows the cost of a flush
		loads = append(loads, redisLoad{pipeline: 1, alone: true})
	}
	if err := b.loadInTurns(ctx, servers, loads); err != nil {
		return err
	}
	for _, load := range loads {
		operation := fmt.Sprintf("`%s` with `%s`, %d at once", command[0], durability, load.connections())
		for _, t := range servers {
			s.storeRow(operation, t.label, median(t.perSecond[load]), median(t.cpu[load]))
		}
		s.note("%s: CPU time ÷ before is %s.", operation, spread(ratios(now.cpu[load], before.cpu[load])))
	}
	return nil
}

// loadAllKeys makes redis-benchmark draw from all keys of the store, until the returned function is called.
func (b *bench) loadAllKeys() (restore func()) {
	agents := b.agents // which redis-benchmark takes as the number of keys
	b.agents *= keysPerAgent
	return func() { b.agents = agents }
}

func fillEach(ctx context.Context, servers []*redisServer, keys int) error {
	for _, server := range servers {
		if err := fill(ctx, server.addr, keys); err != nil {
			return err
		}
	}
	return nil
}

// fill stores each key once, so that no read misses.
func fill(ctx context.Context, addr string, keys int) error {
	return forEachKey(ctx, addr, keys, setCommand...)
}

// forEachKey sends a command for each number below keys.
func forEachKey(ctx context.Context, addr string, keys int, command ...string) error {
	const length = 500
	var sent atomic.Int64
	return sendPipelines(ctx, addr, length, func() (pipeline []byte) {
		from := int(sent.Add(length)) - length
		for i := from; from < keys && i < from+length; i++ {
			pipeline = appendCommand(pipeline, command, i%keys)
		}
		return pipeline
	})
}

func (b *bench) getBesideConsume(ctx context.Context, s *section) error {
	n, addr, err := b.startWithGateway(ctx, "--redis-addr")
	if err != nil {
		return err
	}
	if err := n.prepare(ctx); err != nil {
		return err
	}
	if err := fill(ctx, addr, keysPerAgent*b.agents); err != nil {
		return err
	}
	consume, read := b.target("consume", "", n), b.target("get", "", n)
	read.load.script, read.load.prefix, read.load.agents = "get", keyPrefix, keysPerAgent*b.agents
	read.answered = sumOf([]string{n.url}, "clawd_http_requests_total{", `route="/v1/kv/{key}"`, `code="200"`)
	consume.load.connections, read.load.connections = redisConnections, redisConnections
	r, err := b.rounds(ctx, []*target{consume, read}, b.options.rounds)
	if err != nil {
		return err
	}
	s.storeRow("consume over REST, by wrk", "clawd", r.median("consume", sample.perSecond), r.median("consume", sample.cpuPerRequest))
	s.storeRow("`GET` over REST, by wrk", "clawd", r.median("get", sample.perSecond), r.median("get", sample.cpuPerRequest))
	s.note("The rows for REST have rounds of their own. %s.", r)
	s.Goals = append(s.Goals, goal.AtMost("CPU of a GET ÷ consume", median(r.ratios("get", "consume", sample.cpuPerRequest)), 1.2, "%.2f"))
	return nil
}

// sumOf returns a function that adds up the series of some servers that contain all of the given texts.
func sumOf(urls []string, texts ...string) func(context.Context) (tally, error) {
	return func(ctx context.Context) (sum tally, err error) {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		for _, url := range urls {
			page, err := get(ctx, url+"/metrics")
			if err != nil {
				return tally{}, err
			}
			for line := range strings.Lines(string(page)) {
				if slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(line, text) }) {
					continue
				}
				n, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
				if err != nil {
					return tally{}, err
				}
				sum.total += uint64(n)
			}
		}
		return sum, nil
	}
}
