package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/bench/load"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/test/process"
)

// seller is a server or a cluster that limits and bills calls.
type seller interface {
	// sell reserves and settles. A denial is an error. Each caller makes one call at a time.
	sell(ctx context.Context, caller int, call meteredCall) error
	processes() []*process.Process
	// billed returns the number of calls in all bills.
	billed(ctx context.Context) (float64, error)
	// replicated returns the bytes that the nodes have sent to each other.
	replicated(ctx context.Context) (float64, error)
	// storedLater returns the compacted bytes of one node after storedAfter. No call may follow.
	storedLater(ctx context.Context) (float64, error)
}

const (
	storedAfter    = 2 * time.Hour
	reservedTokens = 500
	soldModel      = "primes" // as in examples/plans
)

type meteredCall struct {
	customer      int
	input, output uint64
	byGoClient    bool
}

func buyerName(customer int) string { return fmt.Sprint("customer:", customer) }

// callLoad has a fixed number of calls, so that the stores of all servers grow alike.
type callLoad struct {
	calls, callers int
	perSecond      int // 0 = each caller begins a call when its last one has ended
	// byGoClient sends the calls to clawd through package client. Redis always gets a lean client.
	byGoClient bool
}

// clientCalls are those of one busy program that uses our client.
func (b *bench) clientCalls() callLoad {
	return callLoad{calls: b.busyCalls().calls, callers: min(50, b.connections), byGoClient: true}
}

func (b *bench) busyCalls() callLoad {
	return callLoad{calls: 5000 * int(b.duration.Seconds()), callers: b.connections}
}

// steadyCalls are too few to share their flushes.
func (b *bench) steadyCalls() callLoad {
	const perSecond = 500
	return callLoad{calls: perSecond * int(b.duration.Seconds()), callers: b.connections, perSecond: perSecond}
}

func (l callLoad) String() string {
	if l.perSecond > 0 {
		return fmt.Sprintf("%d calls/s", l.perSecond)
	}
	if l.byGoClient {
		return fmt.Sprintf("%d callers of the Go client", l.callers)
	}
	return fmt.Sprintf("%d callers", l.callers)
}

// run returns the latencies of whole calls. At a constant rate, they begin when a call is due.
func (l callLoad) run(ctx context.Context, s seller, customers int, seed uint64) (*load.Histogram, error) {
	latencies := make([]load.Histogram, l.callers)
	errs := make([]error, l.callers)
	began := time.Now()
	var next atomic.Int64
	var callers sync.WaitGroup
	for caller := range l.callers {
		callers.Go(func() {
			for n := next.Add(1); n <= int64(l.calls) && errs[caller] == nil; n = next.Add(1) {
				chance := rand.New(rand.NewPCG(seed, uint64(n)))
				due := time.Now()
				if l.perSecond > 0 {
					due = began.Add(time.Duration(n) * time.Second / time.Duration(l.perSecond))
					task.Sleep(ctx, time.Until(due))
				}
				errs[caller] = s.sell(ctx, caller, meteredCall{chance.IntN(customers), 1 + chance.Uint64N(300), 1 + chance.Uint64N(200), l.byGoClient})
				latencies[caller].Add(time.Since(due))
			}
		})
	}
	callers.Wait()
	all := new(load.Histogram)
	for i := range latencies {
		all.Merge(&latencies[i])
	}
	return all, cmp.Or(errs...)
}

// contender is a seller with its figures.
type contender struct {
	seller
	label         string
	calls         int
	rounds        map[callLoad]callRounds
	storedPerCall float64

	// The last round is charged with all CPU time until the next one begins.
	lastLoad    callLoad
	lastCounts  bool
	cpuAtItsEnd time.Duration
}

// chargeIdleTime adds the CPU time since the last round to that round. A server can postpone work,
// such as compactions and the deletion of expired records, until others have their turns.
func (c *contender) chargeIdleTime() (total time.Duration, err error) {
	if total, err = cpuOf(c.processes()); err == nil && c.lastCounts {
		figures := c.rounds[c.lastLoad].cpu
		figures[len(figures)-1] += float64((total - c.cpuAtItsEnd).Microseconds()) / float64(c.lastLoad.calls)
	}
	c.lastCounts = false
	return total, err
}

// callRounds have one figure for each round: microseconds, and bytes for each call.
type callRounds struct{ cpu, p99, replicated []float64 }

// sellInTurns sends each load to each contender in every round, and checks their bills.
func (b *bench) sellInTurns(ctx context.Context, all []*contender, loads []callLoad) error {
	for round := range b.options.rounds + 1 {
		for _, l := range loads {
			for i := range all {
				c := all[(i+round)%len(all)]
				if err := b.sellRound(ctx, c, l, round > 0); err != nil { // the first round fills the caches
					return fmt.Errorf("%s: %w", c.label, err)
				}
			}
		}
	}
	for _, c := range all {
		if _, err := c.chargeIdleTime(); err != nil {
			return err
		}
	}
	for _, c := range all {
		billed, err := c.billed(ctx)
		if err != nil {
			return err
		}
		if int(billed) != c.calls {
			return fmt.Errorf("%s has billed %.0f of %d calls", c.label, billed, c.calls)
		}
	}
	return nil
}

// sellRound measures one load, with the background work that follows it.
func (b *bench) sellRound(ctx context.Context, c *contender, l callLoad, counts bool) error {
	sentBefore, errSent := c.replicated(ctx)
	cpuBefore, errCPU := c.chargeIdleTime()
	latencies, err := l.run(ctx, c, b.agents, uint64(c.calls))
	if err := errors.Join(errSent, errCPU, err, settle(ctx, c.processes())); err != nil {
		return err
	}
	c.calls += l.calls
	cpuAfter, errCPU := cpuOf(c.processes())
	sentAfter, errSent := c.replicated(ctx)
	if err := errors.Join(errSent, errCPU); err != nil || !counts {
		return err
	}
	cpu := float64((cpuAfter - cpuBefore).Microseconds()) / float64(l.calls)
	r := c.rounds[l]
	r.cpu = append(r.cpu, cpu)
	r.p99 = append(r.p99, float64(latencies.Quantile(0.99).Microseconds()))
	r.replicated = append(r.replicated, (sentAfter-sentBefore)/float64(l.calls))
	if c.rounds == nil {
		c.rounds = make(map[callLoad]callRounds)
	}
	c.rounds[l] = r
	c.lastLoad, c.lastCounts, c.cpuAtItsEnd = l, true, cpuAfter
	b.say("%-45s %-28s %6.0f µs of CPU a call", c.label, l, cpu)
	return nil
}

func (c *contender) measureStore(ctx context.Context) error {
	bytes, err := c.storedLater(ctx)
	c.storedPerCall = bytes / float64(c.calls)
	return err
}
