package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/bench/goal"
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

// redisScripts compares the script of a limiter library in clawd and in Redis.
func redisScripts(ctx context.Context, b *bench) (section, error) {
	script, err := limiterScript(ctx)
	if err != nil {
		return section{}, err
	}
	d, err := b.startDurabilities(ctx)
	if err != nil {
		return section{}, err
	}
	servers, single, pipelined := d.all(), redisLoad{pipeline: 1}, redisLoad{pipeline: 16}
	var name string // the digest of the script, which is the same everywhere
	for _, s := range servers {
		if name, err = s.cli(ctx, "SCRIPT", "LOAD", script); err != nil {
			return section{}, err
		}
	}
	d.use("evalsha", []string{"EVALSHA", name, "1", "rlflx:" + randomAgent, "1", "60", "1000000", "60"})
	loads := []redisLoad{single, pipelined}
	if err := b.loadInTurns(ctx, servers, loads); err != nil {
		return section{}, err
	}
	s := section{Setup: fmt.Sprintf(
		"Both servers run the script of rate-limiter-flexible, with windows of 60 s. redis-benchmark calls it over %d connections for "+
			"%d keys. The figures come from %d rounds.", redisConnections, b.agents, b.options.rounds)}
	s.head("pipeline", "server", "decisions/s", "CPU µs/decision")
	for _, load := range loads {
		for _, t := range servers {
			s.row(strconv.Itoa(load.pipeline), t.label, fmt.Sprintf("%.0f", median(t.perSecond[load])), fmt.Sprintf("%.2f", median(t.cpu[load])))
		}
	}
	s.note("The servers reply when the count is on disk, except with `everysec` and `async`.")
	s.Goals = []goal.Goal{d.asyncGoal("a script", single).AsAim()}
	return s, nil
}
