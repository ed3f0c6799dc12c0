package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/openclaw/clawd/bench/goal"
)

const (
	// The rates leave room on two processors, which the generator and all servers share. With 10,000
	// calls a second, three nodes and the generator would need 1.7 of them on average.
	rateOfOneNode, rateOfThreeNodes = 10_000, 5000
	meteredRate                     = 500
)

// millionOnOneNode compares the latency of a node that has a million agents with that of Redis.
func millionOnOneNode(ctx context.Context, b *bench) (section, error) {
	redis, errRedis := b.steadyRedis(ctx, "Redis", 1)
	few, errFew := b.steadyClawd(ctx, "one node", 1, b.agents)
	many, errMany := b.steadyClawd(ctx, "one node", 1, million)
	billing, err := b.steadyClawd(ctx, fmt.Sprintf("one node, with %d metered calls a second", meteredRate), 1, million)
	if err := errors.Join(errRedis, errFew, errMany, err); err != nil {
		return section{}, err
	}
	if err := b.addMeteredCalls(ctx, billing); err != nil {
		return section{}, err
	}
	s, err := b.compareSteady(ctx, rateOfOneNode, []*steadyServer{redis, few, many, billing}, few, many)
	if err != nil {
		return s, err
	}
	s.steadyGoal("p99 of one node ÷ Redis", "With a million agents, the node's p99 is %.2f times as high as that of Redis.",
		median(many.p99s)/median(redis.p99s), 3, 1)
	s.steadyGoal("p99 with metered calls ÷ without", "The metered calls multiply the p99 of the plain calls by %.2f.",
		median(billing.p99s)/median(many.p99s), 2.5, 1.5)
	return s, nil
}

// millionOnThreeNodes compares a cluster that has a million agents with one that has few.
func millionOnThreeNodes(ctx context.Context, b *bench) (section, error) {
	redis, errRedis := b.steadyRedis(ctx, "Redis with two replicas", 3)
	few, errFew := b.steadyClawd(ctx, "three nodes", 3, b.agents)
	many, err := b.steadyClawd(ctx, "three nodes", 3, million)
	if err := errors.Join(errRedis, errFew, err); err != nil {
		return section{}, err
	}
	s, err := b.compareSteady(ctx, rateOfThreeNodes, []*steadyServer{redis, few, many}, few, many)
	if err != nil {
		return s, err
	}
	s.note("With a million agents, the cluster's p99 is %.2f times as high as that of Redis.", median(many.p99s)/median(redis.p99s))
	growth := fmt.Sprintf("Going from %d agents to a million", b.agents)
	s.steadyGoal("p99 with many agents ÷ few", growth+" multiplies the p99 by %.2f.", median(many.p99s)/median(few.p99s), 10, 3)
	s.steadyGoal("CPU time with many agents ÷ few", growth+" multiplies the CPU time of a call by %.2f.", many.cpuPerCall()/few.cpuPerCall(), 2, 1.5)
	return s, nil
}

// steadyGoal states a ratio with its bound and its aim. The sentence has one verb of fmt, for the ratio.
func (s *section) steadyGoal(what, sentence string, got, bound, aim float64) {
	s.note(sentence+" The bound is %v, and the aim is %v.", got, bound, aim)
	s.boundAndAim(what, got, bound, aim)
}

// compareSteady gives each server its turns at a rate, and then finds the throughput of two of them.
func (b *bench) compareSteady(ctx context.Context, rate float64, servers []*steadyServer, few, many *steadyServer) (section, error) {
	b.say("all servers have their agents")
	for _, v := range servers {
		if err := settle(ctx, v.procs); err != nil {
			return section{}, err
		}
	}
	for round := range b.options.rounds {
		for i := range servers {
			if err := servers[(i+round)%len(servers)].turn(ctx, b, rate); err != nil {
				return section{}, err
			}
		}
	}
	s := section{Setup: fmt.Sprintf("Each server gets %.0f calls a second in %d turns of %s.", rate, b.options.rounds, steadyTurn)}
	s.head("server", "agents", "p50", "p99 of a turn, median (range)", "p99 of all turns", "p99.9", "CPU µs a call", "MB of a process", "others")
	for _, v := range servers {
		if err := v.measureMemory(); err != nil {
			return s, err
		}
		s.row(v.row()...)
		s.Goals = append(s.Goals, goal.Bound(fmt.Sprintf("The number of allowed calls of %s with %d agents", v.label, v.agents),
			fmt.Sprint(v.sum.Due), fmt.Sprint(v.sum.Answered), v.sum.Answered == v.sum.Due))
	}
	s.note("During its turns, a node with a million agents ran %.0f garbage collections and %.0f compactions.", many.collections, many.compactions)
	const short, long = 15 * time.Second, 45 * time.Second // the short load causes no compaction to wait for
	fewRate, fewCPU, errFew := few.saturate(ctx, b, short)
	manyRate, manyCPU, err := many.saturate(ctx, b, long)
	s.note("In a closed loop of %s, clawd answers %.0f calls a second for a million agents, with %.1f µs of CPU time each. "+
		"In %s with %d agents, it answers %.0f, with %.1f µs each.", long, manyRate, manyCPU, short, few.agents, fewRate, fewCPU)
	s.Sustained = &sustainedFigures{
		MostPerSecond: math.Round(manyRate), Rate: rate, MB: math.Round(many.resident / 1e6),
		P50: latency(many.sum.Latency.Quantile(0.5)), P99: latency(many.sum.Latency.Quantile(0.99)),
	}
	return s, errors.Join(errFew, err)
}
