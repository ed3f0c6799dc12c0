package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/client"
)

// storeSize describes the data of a node. It has as many agents as keys.
type storeSize struct {
	name                      string
	keys, valueBytes, deleted int
}

var storeSizes = []storeSize{
	{"usual", 100_000, 256, 20_000},
	{"10 × keys", million, 256, 20_000},
	{"10 × value size", 100_000, 2560, 20_000},
	{"10 × deleted keys", 100_000, 256, 200_000},
}

const jobPrefix = "job:"

// uniformLoads choose their keys from all keys. most is the goal for CPU time ÷ Redis.
var uniformLoads = []struct {
	name, command string
	pipeline      int
	most          float64
}{{"`GET`", "GET", 1, 2}, {"`SET`", "SET", 1, 3}, {"`SET` in pipelines of 16", "SET", 16, 6}}

const idleSecond = "an idle second"

// costs are the results at one size, by the name of their row.
type costs map[string]cost

// sizes measures how the cost of each operation follows the size of the store.
func sizes(ctx context.Context, b *bench) (section, error) {
	s := section{Setup: "One node for each size, at its defaults, with `--redis-durability async`, beside Redis with `everysec`. The usual size is 100,000 agents, " +
		"100,000 keys with the same 256 bytes, and a queue of 20,000 deleted keys whose tombstones have ended. redis-benchmark chooses its keys " +
		"uniformly; the other operations are REST calls of one client, for which the sizes take turns; medians. A cell has the CPU time in µs and the kB read for each operation."}
	columns := []string{"operation"}
	var all []costs
	var nodes []*node
	for _, size := range storeSizes {
		c := make(costs)
		n, err := b.startAtSize(ctx, size, c)
		if err != nil {
			return s, fmt.Errorf("%s: %w", size.name, err)
		}
		columns = append(columns, size.name)
		all = append(all, c)
		nodes = append(nodes, n)
	}
	if err := errors.Join(b.operateInTurns(ctx, nodes, all), b.stopAll()); err != nil {
		return s, err
	}
	s.head(columns...)
	addRow := func(name string) (growth float64) {
		cells := []string{name}
		for _, c := range all {
			cells = append(cells, c[name].String())
			growth = max(growth, c[name].micros/all[0][name].micros)
		}
		s.row(cells...)
		return growth
	}
	large := all[1]
	for _, l := range uniformLoads {
		addRow(l.name)
		addRow(l.name + ", Redis")
		ratio := large[l.name].micros / large[l.name+", Redis"].micros
		s.Goals = append(s.Goals, goal.AtMost(l.name+" with a million keys: CPU ÷ Redis", ratio, l.most, "%.1f").AimIf(l.command == "SET"))
	}
	for _, o := range operations {
		s.Goals = append(s.Goals, goal.AtMost(o.name+": most CPU ÷ usual", addRow(o.name), 2, "%.1f"))
	}
	addRow(idleSecond)
	s.Goals = append(s.Goals, goal.AtMost("CPU of a watch ÷ a listing", large[watchTen].micros/large[listTen].micros, 5, "%.1f"))
	err := b.measureLargeValues(ctx, &s)
	return s, err
}

// startAtSize fills a node, measures the uniformLoads, and warms up the other operations.
func (b *bench) startAtSize(ctx context.Context, size storeSize, c costs) (*node, error) {
	b.say("size: %s", size.name)
	n, addr, err := b.startWithGateway(ctx, "--redis-addr", "--redis-durability", "async")
	if err != nil {
		return nil, err
	}
	if err := errors.Join(emptyQueue(ctx, n, addr, size.deleted), n.meet(ctx, "agent", size.keys)); err != nil {
		return nil, err
	}
	err = b.loadUniformly(ctx, &redisServer{addr: addr, proc: n.proc}, size, c)
	for _, o := range operations {
		err = errors.Join(err, errorOf(o.measure(ctx, n, 0)))
	}
	return n, err
}

// operateInTurns measures an idle second and the operations on each node.
func (b *bench) operateInTurns(ctx context.Context, nodes []*node, all []costs) (err error) {
	for i, n := range nodes {
		if all[i][idleSecond], err = idleCost(ctx, n.proc); err != nil {
			return err
		}
	}
	for _, o := range operations {
		samples := make([][]cost, len(nodes))
		for round := range b.options.rounds {
			for i, n := range nodes {
				c, err := o.measure(ctx, n, round+1)
				if err != nil {
					return err
				}
				samples[i] = append(samples[i], c)
			}
		}
		for i := range nodes {
			all[i][o.name] = medianCost(samples[i])
		}
	}
	return nil
}

// emptyQueue writes jobs, and deletes them.
func emptyQueue(ctx context.Context, n *node, addr string, jobs int) error {
	if err := forEachKey(ctx, addr, jobs, "SET", jobPrefix+randomAgent, "job"); err != nil {
		return err
	}
	return errorOf(n.KV.DeletePrefix(ctx, jobPrefix))
}

// loadUniformly fills clawd and a new Redis, and measures the uniformLoads in turns.
func (b *bench) loadUniformly(ctx context.Context, clawd *redisServer, size storeSize, c costs) (err error) {
	redis := &redisServer{label: ", Redis"}
	if redis.proc, redis.addr, err = b.startRedis(ctx); err != nil {
		return err
	}
	defer func(agents int) { b.agents = agents }(b.agents)
	b.agents = size.keys // which redis-benchmark takes as the number of keys
	var value string
	for len(value) < size.valueBytes {
		value += rand.Text()
	}
	commands := map[string][]string{"GET": {"GET", keyPrefix + randomAgent}, "SET": {"SET", keyPrefix + randomAgent, value[:size.valueBytes]}}
	servers := []*redisServer{clawd, redis}
	for _, server := range servers {
		if err := forEachKey(ctx, server.addr, size.keys, commands["SET"]...); err != nil {
			return err
		}
	}
	if _, err := idleCost(ctx, clawd.proc); err != nil { // so that GET does not pay for the filling
		return err
	}
	for _, l := range uniformLoads {
		count := max(size.keys/2, 100_000) // enough writes for several compactions
		for _, server := range servers {
			server.command = commands[l.command]
			row := l.name + server.label
			c[row], err = costOf(ctx, server.proc, count, func() error { return errorOf(server.send(ctx, b, redisLoad{pipeline: l.pipeline}, count)) })
			if err != nil {
				return err
			}
			b.say("%s: %v", row, c[row])
		}
	}
	return nil
}

// measureLargeValues measures work on the keys of 1 GB that cannot be compressed.
func (b *bench) measureLargeValues(ctx context.Context, s *section) error {
	const keys = 1000
	n, _, err := b.startWithGateway(ctx, "--redis-addr")
	value := make([]byte, million)
	for i := 0; i < keys && err == nil; i++ {
		_, _ = rand.Read(value) // never fails
		_, err = n.KV.Put(ctx, fmt.Sprintf("large/%04d", i), value, client.PutOptions{})
	}
	if err != nil {
		return err
	}
	idle, errIdle := idleCost(ctx, n.proc)
	list, errList := costOf(ctx, n.proc, 1, func() error { return expectKeys(ctx, n, "large/", keys) })
	deletion, errDelete := costOf(ctx, n.proc, 1, func() error { return errorOf(n.KV.DeletePrefix(ctx, "large/")) })
	s.note("With 1,000 values of 1 MB, an idle node reads %.3f MB a second. Listing their keys reads %.1f MB, and deleting them by prefix takes %.0f ms of CPU time.",
		idle.bytes/1e6, list.bytes/1e6, deletion.micros/1000)
	s.Goals = append(s.Goals, goal.AtMost("MB that an idle node with 1 GB reads a second", idle.bytes/1e6, 1, "%.3f"))
	return errors.Join(errIdle, errList, errDelete)
}
