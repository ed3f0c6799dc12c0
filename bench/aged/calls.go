package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/platform/memlimit"
	"github.com/openclaw/clawd/node"
)

// t3Medium is the memory that Linux has on that instance.
const t3Medium = 3835 << 20

// makeCalls makes metered calls with the Go client, some at a time. A refusal is an error.
func (s *server) makeCalls(ctx context.Context, count, callers int, agentOf func(call int) string) error {
	errs := make([]error, callers)
	var group sync.WaitGroup
	for caller := range callers {
		group.Go(func() {
			random := rand.New(rand.NewPCG(rand.Uint64(), 0))
			for i := caller; i < count && errs[caller] == nil; i += callers {
				errs[caller] = s.call(ctx, agentOf(i), random)
			}
		})
	}
	group.Wait()
	return errors.Join(errs...)
}

func (s *server) call(ctx context.Context, agent string, random *rand.Rand) error {
	keyed := client.WithIdempotencyKey(ctx, fmt.Sprintf("clawd-retry:%016x", random.Uint64()))
	held, err := s.client.Holds.Create(keyed, agent, client.HoldRequest{Tokens: new(int64(heldTokens)), Lease: true})
	if err != nil || !held.Allowed {
		return errors.Join(err, fmt.Errorf("%s got no reservation", agent))
	}
	_, err = s.client.Holds.SettleWith(ctx, held.ID, client.Settlement{Usage: &wire.HoldUsage{Model: model, Usage: usageOf(1, random)}})
	return err
}

// compareCalls offers the rate of the main workload to nodes with an empty and an aged store, side by side.
func (b *bench) compareCalls(ctx context.Context) error {
	load := mainWorkload.reduced(b.scale)
	aged, err := b.store(ctx, load)
	if err != nil {
		return err
	}
	empty, err := b.store(ctx, workload{customers: load.customers})
	if err != nil {
		return err
	}
	cache := (node.DefaultCacheBytes + memlimit.ExtraCacheBytes(t3Medium)) / int64(b.scale)
	cases := []struct {
		name string
		store
		cache int64
	}{
		{"empty", empty, cache},
		{"aged", aged, cache},
		{"aged, with half the cache", aged, cache / 2},
	}
	servers := make([]*server, len(cases))
	for i, c := range cases {
		if servers[i], err = b.start(ctx, c.store, "--cache-size", fmt.Sprint(max(c.cache, 1<<20))); err != nil {
			return err
		}
		defer servers[i].close()
	}
	if _, err := offer(ctx, servers, load.customers, b.seconds/2); err != nil { // until the memtables have their usual size
		return err
	}
	began := time.Now()
	used, err := offer(ctx, servers, load.customers, b.seconds)
	if err != nil {
		return err
	}
	rate := mainWorkload.perSecond * float64(b.seconds) / time.Since(began).Seconds() // lower on a busy machine
	b.head("Store", fmt.Sprintf("CPU time of a call, at %.0f a second", rate), "÷ empty")
	for i, c := range cases {
		b.row(c.name, used[i].Round(time.Microsecond), ratio(used[i], used[0]))
	}
	deletion, err := expiryCost(ctx, aged, cache)
	if err != nil {
		return err
	}
	b.row("aged, plus deleting an expired call", (used[1] + deletion).Round(time.Microsecond), ratio(used[1]+deletion, used[0]))
	return nil
}

// offer makes the calls of some seconds at each server in turn, and returns the CPU times of one call.
// They include all background work.
func offer(ctx context.Context, servers []*server, customers, seconds int) (used []time.Duration, err error) {
	const callers = 32
	calls := int(mainWorkload.perSecond)
	used = make([]time.Duration, len(servers))
	for i, s := range servers {
		if used[i], err = cpuOf(s.PID()); err != nil {
			return nil, err
		}
	}
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for range seconds {
		for _, s := range servers {
			if err := s.makeCalls(ctx, calls, callers, func(int) string { return customer(rand.IntN(customers)) }); err != nil {
				return nil, err
			}
		}
		<-tick.C
	}
	for i, s := range servers {
		after, err := cpuOf(s.PID())
		if err != nil {
			return nil, err
		}
		used[i] = (after - used[i]) / time.Duration(seconds*calls)
	}
	return used, nil
}
