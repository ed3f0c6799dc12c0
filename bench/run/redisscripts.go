package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
)

// printLimiterScript makes rate-limiter-flexible give its script to a client that prints it.
const printLimiterScript = `new (require("rate-limiter-flexible").RateLimiterRedis)({
	points: 1, duration: 1, storeClient: { defineCommand: (_, { lua }) => process.stdout.write(lua) } })`

// limiterScript returns the script of the version of rate-limiter-flexible that the tests use.
func limiterScript(ctx context.Context) (string, error) {
	install := exec.CommandContext(ctx, "test/gateways/clients/install.sh")
	install.Stderr = os.Stderr
	dir, err := install.Output()
	if err != nil {
		return "", fmt.Errorf("install the libraries of Redis: %w", err)
	}
	node := exec.CommandContext(ctx, "node", "-e", printLimiterScript)
	node.Dir, node.Stderr = strings.TrimSpace(string(dir)), os.Stderr
	script, err := node.Output()
	return string(script), err
}

// redisScripts compares the script of a limiter library in clawd and in Redis. Both reply when the count is on disk.
func redisScripts(ctx context.Context, b *bench) (section, error) {
	script, err := limiterScript(ctx)
	if err != nil {
		return section{}, err
	}
	clawd, err := b.startForRedisClients(ctx)
	if err != nil {
		return section{}, err
	}
	redis, err := b.startScriptedRedis(ctx)
	if err != nil {
		return section{}, err
	}
	if reply, err := redis.cli(ctx, "CONFIG", "SET", "appendfsync", "always"); reply != "OK" {
		return section{}, fmt.Errorf("set appendfsync: %q, %w", reply, err)
	}
	clawd.label, redis.label = "clawd", "Redis, `appendfsync always`"
	servers, single, pipelined := []*redisServer{redis, clawd}, redisLoad{false, 1}, redisLoad{false, 16}
	for _, s := range servers {
		name, err := s.cli(ctx, "SCRIPT", "LOAD", script)
		if err != nil {
			return section{}, err
		}
		s.command = []string{"EVALSHA", name, "1", "rlflx:" + randomAgent, "1", "60", "1000000", "60"}
	}
	loads := []redisLoad{single, pipelined}
	if err := b.loadInTurns(ctx, servers, loads); err != nil {
		return section{}, err
	}
	s := section{Setup: fmt.Sprintf(
		"The script of rate-limiter-flexible with windows of 60 s. redis-benchmark with %d connections from the same machine, %d keys. "+
			"%d rounds, in which the servers take turns; medians.", redisConnections, b.agents, b.options.rounds)}
	s.head("pipeline", "server", "decisions/s", "CPU µs/decision")
	for _, load := range loads {
		for _, t := range servers {
			s.row(strconv.Itoa(load.pipeline), t.label, fmt.Sprintf("%.0f", median(t.perSecond[load])), fmt.Sprintf("%.2f", median(t.cpu[load])))
		}
	}
	s.note("Both servers reply when the count is on disk.")
	s.Goals = []goal{atLeast("decisions/s ÷ Redis", median(ratios(clawd.perSecond[single], redis.perSecond[single])), 1, "%.2f")}
	return s, nil
}
