package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/test/process"
)

// bucketScript is the token bucket that runs in Redis.
const bucketScript = "bench/baseline/bucket.lua"

// randomAgent stands for the number of an agent in a command.
const randomAgent = "__rand_int__"

// redisLoad is a way to send commands.
type redisLoad struct {
	generator bool // instead of redis-benchmark
	pipeline  int
	alone     bool // redis-benchmark with one connection
}

func (l redisLoad) client() string {
	if l.generator {
		return "generator"
	}
	return "redis-benchmark"
}

func (l redisLoad) connections() int {
	if l.alone {
		return 1
	}
	return redisConnections
}

// redisServer is a server for redis-benchmark.
type redisServer struct {
	label   string
	addr    string
	proc    *process.Process
	command []string // one decision about a random agent
	// counted returns the number of commands that the server reports as executed.
	counted func(context.Context) (uint64, error)

	perSecond, cpu map[redisLoad][]float64 // one value a round
}

// redisClients compares decisions for clients of Redis: CL.THROTTLE of clawd with a script in Redis.
func redisClients(ctx context.Context, b *bench) (section, error) {
	clawd, err := b.startForRedisClients(ctx)
	if err != nil {
		return section{}, err
	}
	redis, err := b.startScriptedRedis(ctx)
	if err != nil {
		return section{}, err
	}
	ping := &redisServer{label: "Redis, `PING`: decides nothing", addr: redis.addr, proc: redis.proc, command: []string{"PING"}}
	ping.counted = func(ctx context.Context) (uint64, error) { return ping.executed(ctx, "ping") }
	single, pipelined := redisLoad{generator: true, pipeline: 1}, redisLoad{generator: true, pipeline: 64}
	servers, loads := []*redisServer{ping, redis, clawd}, []redisLoad{{pipeline: 1}, single, {pipeline: 64}, pipelined}
	if err := b.loadInTurns(ctx, servers, loads); err != nil {
		return section{}, err
	}
	s := section{Setup: fmt.Sprintf("The client has %d connections, and each call takes one token from one of %d agents. The figures come from %d rounds.", redisConnections, b.agents, b.options.rounds)}
	s.head("pipeline", "client", "server", "decisions/s", "CPU µs/decision")
	for _, load := range loads {
		for _, t := range servers {
			s.row(strconv.Itoa(load.pipeline), load.client(), t.label, fmt.Sprintf("%.0f", median(t.perSecond[load])), fmt.Sprintf("%.2f", median(t.cpu[load])))
		}
	}
	s.note("The client shares the processors with the server, and Redis uses one of them at most.")
	s.note("The generator sends prepared commands and only counts replies. redis-benchmark has one thread, which limits the rate of the faster servers.")
	s.Goals = []goal.Goal{
		goal.AtLeast("decisions/s ÷ Redis with Lua", median(ratios(clawd.perSecond[single], redis.perSecond[single])), 1.5, "%.2f"),
		goal.AtLeast("… 64 a pipeline", median(ratios(clawd.perSecond[pipelined], redis.perSecond[pipelined])), 1.5, "%.2f"),
	}
	return s, nil
}

// loadInTurns sends each load to each server in every round.
func (b *bench) loadInTurns(ctx context.Context, servers []*redisServer, loads []redisLoad) error {
	for round := range b.options.rounds + 1 { // the first does not count: caches fill
		for i := range servers {
			s := servers[(i+round)%len(servers)]
			for _, load := range loads {
				if err := s.load(ctx, b, load, round > 0); err != nil {
					return fmt.Errorf("%s: %w", s.label, err)
				}
			}
		}
	}
	return nil
}

func ratios(a, b []float64) []float64 {
	out := make([]float64, len(a))
	for i := range a {
		out[i] = a[i] / b[i]
	}
	return out
}

func (b *bench) startForRedisClients(ctx context.Context, flags ...string) (*redisServer, error) {
	n, addr, err := b.startWithGateway(ctx, "--redis-addr", flags...)
	if err != nil {
		return nil, err
	}
	return &redisServer{
		label: "clawd, `CL.THROTTLE`", addr: addr, proc: n.proc, command: []string{"CL.THROTTLE", "agent:" + randomAgent, "999999999", "1000", "1"},
		counted: func(ctx context.Context) (uint64, error) {
			v, err := n.metric(ctx, `clawd_gateway_requests_total{gateway="redis",result="answered"}`)
			return uint64(v), err
		},
	}, nil
}

func (b *bench) startScriptedRedis(ctx context.Context) (*redisServer, error) {
	p, addr, err := b.startRedis(ctx)
	if err != nil {
		return nil, err
	}
	script, err := os.ReadFile(bucketScript)
	if err != nil {
		return nil, err
	}
	s := &redisServer{label: "Redis, Lua script, append-only file", addr: addr, proc: p}
	id, err := s.cli(ctx, "SCRIPT", "LOAD", string(script))
	if err != nil {
		return nil, err
	}
	s.command = []string{"EVALSHA", id, "1", "agent:" + randomAgent, "999999999", "1000", strconv.FormatInt(time.Now().UnixMilli(), 10), "1"}
	s.counted = func(ctx context.Context) (uint64, error) { return s.executed(ctx, "evalsha") }
	return s, nil
}

// executed returns how often Redis has executed a command.
func (s *redisServer) executed(ctx context.Context, command string) (uint64, error) {
	info, err := s.cli(ctx, "INFO", "commandstats")
	_, calls, found := strings.Cut(info, "cmdstat_"+command+":calls=")
	if err != nil || !found {
		return 0, err // none so far
	}
	calls, _, _ = strings.Cut(calls, ",")
	return strconv.ParseUint(calls, 10, 64)
}

func (s *redisServer) cli(ctx context.Context, args ...string) (string, error) {
	host, port, err := net.SplitHostPort(s.addr)
	if err != nil {
		return "", err
	}
	out, err := exec.CommandContext(ctx, "redis-cli", append([]string{"-h", host, "-p", port}, args...)...).Output()
	return strings.TrimSpace(string(out)), err
}

// load sends decisions for about the duration of a load, and checks that the server has made them.
func (s *redisServer) load(ctx context.Context, b *bench, load redisLoad, counts bool) error {
	trial := 400 * load.connections()
	took, err := s.send(ctx, b, load, trial)
	if err != nil || !counts {
		return err
	}
	n := max(int(float64(trial)*b.duration.Seconds()/took.Seconds()), trial)
	if err := settle(ctx, []*process.Process{s.proc}); err != nil {
		return err
	}
	cpu, err := cpuOf([]*process.Process{s.proc})
	if err != nil {
		return err
	}
	before, err := s.counted(ctx)
	if err != nil {
		return err
	}
	if took, err = s.send(ctx, b, load, n); err != nil {
		return err
	}
	after, err := s.counted(ctx)
	if err != nil {
		return err
	}
	if made := after - before; made < uint64(n) || made > uint64(n+n/100) {
		return fmt.Errorf("%d decisions were made for %d commands", made, n)
	}
	if err := settle(ctx, []*process.Process{s.proc}); err != nil {
		return err
	}
	cpuAfter, err := cpuOf([]*process.Process{s.proc})
	if err != nil {
		return err
	}
	if s.perSecond == nil {
		s.perSecond, s.cpu = map[redisLoad][]float64{}, map[redisLoad][]float64{}
	}
	s.perSecond[load] = append(s.perSecond[load], float64(n)/took.Seconds())
	s.cpu[load] = append(s.cpu[load], float64((cpuAfter-cpu).Microseconds())/float64(n))
	b.say("%-40s %-15s %2d a pipeline: %8.0f/s, %.2f µs of CPU each", s.label, load.client(), load.pipeline, float64(n)/took.Seconds(), float64((cpuAfter-cpu).Microseconds())/float64(n))
	return nil
}

// send sends n commands, and returns how long that took.
func (s *redisServer) send(ctx context.Context, b *bench, load redisLoad, n int) (time.Duration, error) {
	if load.generator {
		return s.generate(ctx, b.agents, load.pipeline, n)
	}
	host, port, err := net.SplitHostPort(s.addr)
	if err != nil {
		return 0, err
	}
	args := []string{
		"-h", host, "-p", port, "-c", strconv.Itoa(load.connections()), "-n", strconv.Itoa(n), "-P", strconv.Itoa(load.pipeline), "-r", strconv.Itoa(b.agents), "--csv",
	}
	cmd := exec.CommandContext(ctx, "redis-benchmark", append(args, s.command...)...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return 0, fmt.Errorf("redis-benchmark: %w: %s", err, stderr.Bytes())
	}
	return benchmarkTime(string(out), n)
}

var errNoRate = errors.New("redis-benchmark printed no rate")

// benchmarkTime reads the CSV of redis-benchmark, whose second column is the rate.
func benchmarkTime(csv string, n int) (time.Duration, error) {
	lines := strings.Split(strings.TrimSpace(csv), "\n")
	columns := strings.Split(lines[len(lines)-1], `","`)
	if len(columns) < 8 {
		return 0, fmt.Errorf("%w: %q", errNoRate, csv)
	}
	rate, err := strconv.ParseFloat(strings.Trim(columns[len(columns)-7], `"`), 64)
	if err != nil || rate <= 0 {
		return 0, fmt.Errorf("%w: %q", errNoRate, csv)
	}
	return time.Duration(float64(n) / rate * float64(time.Second)), nil
}
