package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/openclaw/clawd/bench/goal"
)

// scenes are in the order in which they run. The search comes first, because the others need its result.
var scenes = []struct {
	name string
	play func(*bench, context.Context, string) error
}{
	{"search", (*bench).search},
	{"chat", (*bench).chat},
	{"batch", (*bench).batch},
	{"indexer", (*bench).indexer},
	{"long", (*bench).longCalls},
	{"restart", (*bench).restart},
	{"cluster", (*bench).threeNodes},
}

// sideBySide runs setups at the same time, so that a change in the machine's speed affects all alike.
func (b *bench) sideBySide(ctx context.Context, kind, scene string, recovery time.Duration, setups ...setup) (trials []*trial, err error) {
	for _, s := range setups {
		trials = append(trials, &trial{setup: s})
	}
	each := func(do func(*trial) error) error {
		errs := make([]error, len(trials))
		var all sync.WaitGroup
		for i, t := range trials {
			all.Go(func() { errs[i] = do(t) })
		}
		all.Wait()
		return errors.Join(errs...)
	}
	defer func() { err = errors.Join(err, each(func(t *trial) error { return t.close(ctx) })) }()
	if err := each(func(t *trial) error { return t.start(ctx, b, kind) }); err != nil {
		return trials, err
	}
	if err := each(func(t *trial) error { return t.run(ctx, timing{b.warmUp, recovery, b.measure}) }); err != nil {
		return trials, err
	}
	for _, t := range trials {
		b.print(kind, scene, t)
		if t.pool {
			b.expect(t.failed == 0 && t.leaked == 0, "%s, %s: %d calls failed, and %d slots leaked", kind, t.label, t.failed, t.leaked)
		}
	}
	return trials, nil
}

func static(workers, slots int) setup {
	return setup{label: fmt.Sprintf("static limit of %d", workers), workers: workers, slots: slots, chat: true}
}

func pool(label string, agents int) setup {
	return setup{label: label, workers: allWorkers, agents: agents, chat: true, pool: true}
}

// best returns the static limit with the most tokens a second, among those whose chat is at most
// half as slow again as the fastest.
func best(limits []*trial) (chosen *trial) {
	fastest := math.Inf(1)
	for _, t := range limits {
		fastest = min(fastest, t.firstToken())
	}
	for _, t := range limits {
		if t.firstToken() <= 1.5*fastest && (chosen == nil || t.perSecond() > chosen.perSecond()) {
			chosen = t
		}
	}
	return chosen
}

func (b *bench) search(ctx context.Context, kind string) error {
	trials, err := b.sideBySide(ctx, kind, "search", 0, static(1, 0), static(2, 0), static(3, 0), static(4, 0))
	if err == nil {
		b.bestLimit = best(trials).workers
	}
	return err
}

func (b *bench) chat(ctx context.Context, kind string) error {
	lending := pool("pool that keeps no slot free", 8)
	lending.lendAll = true
	trials, err := b.sideBySide(ctx, kind, "chat", 0, setup{label: "no limit", workers: allWorkers, chat: true},
		static(b.bestLimit, 0), pool("pool, workers are one agent", 1), pool("pool, workers are eight agents", 8), lending)
	if err != nil {
		return err
	}
	for i, t := range trials {
		b.compare(kind, t, trials[1], i == 2 || i == 3)
	}
	b.plotted[kind] = trials
	b.expect(trials[3].firstToken() < trials[0].firstToken(), "%s: the chat is no faster than without a limit", kind)
	return nil
}

func (b *bench) batch(ctx context.Context, kind string) error {
	trials, err := b.sideBySide(ctx, kind, "no chat", 0, setup{label: "no limit", workers: allWorkers},
		setup{label: "pool", workers: allWorkers, agents: 8, pool: true},
		setup{label: "two teams", workers: allWorkers, agents: 8, pool: true, teams: true})
	if err != nil {
		return err
	}
	ratio := trials[1].perSecond() / trials[0].perSecond()
	b.record(kind, "without the chat: tokens/s ÷ no limit", "%.2f", ratio)
	b.wantThroughput(kind+", no chat", ratio, 0.95)
	share := 100 * float64(trials[2].heavyTokens) / float64(trials[2].tokens)
	b.record(kind, "teams with the weights 9 and 1: tokens of the first", "%.1f %%", share)
	b.goals = append(b.goals, goal.AtMost(kind+": points between a share and its weight", math.Abs(share-90), 5, "%.1f"))

	pause := 5 * allWorkers * b.measure / time.Duration(max(trials[0].calls, 1))
	trials, err = b.sideBySide(ctx, kind, "a fifth", 0, setup{label: "pool", workers: allWorkers, agents: 8, pool: true, pause: pause})
	if err == nil {
		b.record(kind, "a fifth of the capacity: denied calls", "%d of %d", trials[0].failed, trials[0].calls)
	}
	return err
}

// indexer needs Ollama, because a server of llama.cpp has one model.
func (b *bench) indexer(ctx context.Context, kind string) error {
	if kind != ollama {
		return nil
	}
	setups := []setup{
		{label: "no limit", workers: allWorkers, chat: true},
		static(b.bestLimit, 0),
		pool("pool, a chat with embeddings beside an indexer", 8),
	}
	for i := range setups {
		setups[i].embeds = true
	}
	trials, err := b.sideBySide(ctx, kind, "indexer", 0, setups...)
	if err != nil {
		return err
	}
	b.compare(kind, trials[2], trials[1], true)
	with, without := trials[2].indexed, trials[0].indexed
	b.record(kind, "calls of that indexer, with and without the pool", "%d; %d", with, without)
	b.wantThroughput("indexer", float64(with)/float64(without), 0.9)
	return nil
}

// longCalls has so many workers that each call waits for more than a minute.
func (b *bench) longCalls(ctx context.Context, kind string) error {
	const workers = 3 * allWorkers
	trials, err := b.sideBySide(ctx, kind, "long calls", time.Minute, setup{label: "no limit", workers: workers, slots: 1, long: true},
		setup{label: "pool", workers: workers, slots: 1, long: true, pool: true})
	if err != nil {
		return err
	}
	t := trials[1]
	ratio := t.perSecond() / trials[0].perSecond()
	b.expect(t.queue.Refused == 0, "%s: the pool has refused %d long calls", kind, t.queue.Refused)
	b.record(kind, "long calls on one slot: refused calls; longest wait; tokens/s ÷ no limit",
		"%d; %d s; %.2f", t.queue.Refused, t.queue.LongestWaitMS/1000, ratio)
	b.wantThroughput(kind+", long calls", ratio, 0.9)
	return nil
}

func (b *bench) restart(ctx context.Context, kind string) error {
	for _, after := range []struct {
		slots  int
		limits []int
	}{{usualSlots / 2, []int{1, 2}}, {usualSlots * 2, []int{1, 3, 5, 7}}} {
		setups := []setup{pool(fmt.Sprintf("pool, 60 s after a restart with %d slots", after.slots), 8)}
		setups[0].restartWith = after.slots
		for _, limit := range after.limits {
			setups = append(setups, static(limit, after.slots))
		}
		trials, err := b.sideBySide(ctx, kind, "restart", time.Minute, setups...)
		if err != nil {
			return err
		}
		b.compare(kind, trials[0], best(trials[1:]), true)
	}
	return nil
}

func (b *bench) threeNodes(ctx context.Context, kind string) error {
	killed := pool("pool on three nodes, 15 s after the deciding one is killed", 8)
	killed.killsDecider = true
	trials, err := b.sideBySide(ctx, kind, "cluster", 15*time.Second, killed, static(b.bestLimit, 0))
	if err == nil {
		b.compare(kind, trials[0], trials[1], true)
	}
	return err
}

// quota measures from the third minute on.
func (b *bench) quota(ctx context.Context) error {
	trials, err := b.sideBySide(ctx, "mock", "quota", 2*time.Minute-b.warmUp,
		setup{label: "with", workers: allWorkers, agents: 8, pool: true, provider: &provider{}},
		setup{label: "without", workers: allWorkers, agents: 8, pool: true, provider: &provider{silent: true}})
	if err != nil {
		return err
	}
	for _, t := range trials {
		used := 100 * float64(t.tokens) / (providerQuota * t.seconds / 60)
		rejected := 100 * float64(t.rejected) / float64(t.calls)
		note := fmt.Sprintf("A mock provider %s headers about its quota: %.0f %% of the quota used, %.1f %% of the calls rejected.", t.label, used, rejected)
		b.notes = append(b.notes, note)
		what := "quota " + t.label + " headers: % "
		b.goals = append(b.goals, goal.AtLeast(what+"used", used, 90, "%.0f"), goal.AtMost(what+"rejected", rejected, 2, "%.1f"))
	}
	return nil
}
