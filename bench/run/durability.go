package main

import (
	"context"
	"fmt"

	"github.com/openclaw/clawd/bench/goal"
)

// durabilities are clawd and Redis, each with both of its usual durabilities.
type durabilities struct{ always, sync, everysec, async *redisServer }

func (b *bench) startDurabilities(ctx context.Context) (d durabilities, err error) {
	if d.always, err = b.startScriptedRedis(ctx); err != nil {
		return d, err
	}
	if reply, err := d.always.cli(ctx, "CONFIG", "SET", "appendfsync", "always"); reply != "OK" {
		return d, fmt.Errorf("set appendfsync: %q, %w", reply, err)
	}
	if d.everysec, err = b.startScriptedRedis(ctx); err != nil {
		return d, err
	}
	if d.sync, err = b.startForRedisClients(ctx); err != nil {
		return d, err
	}
	if d.async, err = b.startForRedisClients(ctx, "--redis-durability", "async"); err != nil {
		return d, err
	}
	d.always.label, d.sync.label = "Redis, `appendfsync always`", "clawd"
	d.everysec.label, d.async.label = "Redis, `appendfsync everysec`", "clawd, `--redis-durability async`"
	return d, nil
}

func (d durabilities) all() []*redisServer {
	return []*redisServer{d.always, d.sync, d.everysec, d.async}
}

// use prepares the servers for loads of a command, which Redis counts under the name.
func (d durabilities) use(name string, command []string) {
	for _, s := range d.all() {
		s.command = command
		s.perSecond, s.cpu = nil, nil
	}
	for _, s := range []*redisServer{d.always, d.everysec} {
		s.counted = func(ctx context.Context) (uint64, error) { return s.executed(ctx, name) }
	}
}

// asyncGoal is the goal for a write that does not wait for the disk.
func (d durabilities) asyncGoal(what string, load redisLoad) goal.Goal {
	return goal.AtMost("CPU of "+what+" with async ÷ Redis with everysec", median(ratios(d.async.cpu[load], d.everysec.cpu[load])), 1.5, "%.2f")
}
