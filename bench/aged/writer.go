package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/internal/feature/claim"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/node"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/storage"
)

const (
	tenant = api.DefaultTenant
	day    = 24 * time.Hour
	// callsPerFlush is the number of calls, or of sums, between two flushes.
	callsPerFlush = 2000
)

// writer drives a replica through the past of a workload. It makes every call of the last three days,
// so that the first of them have expired. Of earlier days, it counts the sums that the calls would have left.
type writer struct {
	workload
	*replica.Replica
	store     *storage.Store
	now       crdt.Instant
	price     claim.PriceRef
	random    *rand.Rand
	unflushed int
}

// writeStore makes the data directory of a node that has served a workload until a time. It returns
// the bytes of its compacted tables.
func writeStore(ctx context.Context, dir string, load workload, until time.Time) (size uint64, err error) {
	store, err := storage.OpenPebble(datadir.Store(dir), storage.Options{CacheBytes: 256 << 20})
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	w := &writer{workload: load, store: store, random: rand.New(rand.NewPCG(1, 1))}
	w.now = crdt.Instant{Wall: until.Add(-time.Duration(load.days) * day).UnixMilli(), Mono: 1}
	if err := w.found(); err != nil {
		return 0, err
	}
	for age := load.days; age > 0 && err == nil; age-- {
		err = errors.Join(w.writeDay(age), ctx.Err())
	}
	if err == nil {
		err = w.collectCells()
	}
	if err == nil {
		err = store.Reclaim(ctx)
	}
	return store.DataBytes(), err
}

const nodeID = 0xff4ae39f6bb44fb8 // as long as a random one

// open starts the replica.
func (w *writer) open() (err error) {
	defaults := node.Options{}.WithDefaults()
	w.Replica, err = replica.Open(replica.Options{
		Cluster: defaults.Cluster, Node: nodeID, Name: nodeName, Run: crdt.Origin(rand.Uint64()), Store: w.store,
		Default: defaults.DefaultPolicy, ResidentCells: 100_000,
	}, w.now)
	return err
}

// found starts the replica of a new store, with the formats of a new cluster, and sells the plan to all customers.
func (w *writer) found() (err error) {
	self := storage.Self{Node: nodeID, Cluster: node.Options{}.WithDefaults().Cluster, CreatedMS: w.now.Wall}
	if err := errors.Join(w.store.InitSelf(self), w.open()); err != nil {
		return err
	}
	price := rating.Price{Model: model, Currency: "USD", InputPerMillion: 3 * rating.Unit, OutputPerMillion: 15 * rating.Unit}
	if price, _, _, err = w.Billing.PutPrice(w.now, tenant, price); err != nil {
		return err
	}
	w.price = claim.PriceRef{Pattern: model, From: int64(price.EffectiveFrom)}
	policy, err := plan()
	if err != nil {
		return err
	}
	if _, _, _, err := w.Config.PutPolicy(w.now, tenant, policy, nil); err != nil {
		return err
	}
	assignments := make([]replica.Assign, w.customers)
	for i := range assignments {
		assignments[i] = replica.Assign{Agent: customer(i), Policy: planName}
	}
	for part := range slices.Chunk(assignments, 1000) {
		_, _, err := w.Config.Assign(w.now, tenant, part, replica.AssignOptions{})
		if err := errors.Join(err, w.flush()); err != nil {
			return err
		}
	}
	return nil
}

func (w *writer) pass(d time.Duration) {
	w.now.Wall += d.Milliseconds()
	w.now.Mono += d.Truncate(time.Millisecond).Nanoseconds()
}

// writeDay lets 24 hours pass that begin some days before the end.
func (w *writer) writeDay(age int) error {
	switch {
	case w.withoutCalls || age > billing.MaxDetailDays:
		return w.countCalls(day, false)
	case age > int(claim.EventLife/day)+1:
		return w.countSlots()
	}
	return w.makeCalls()
}

// countSlots counts the calls of 24 hours with their details.
func (w *writer) countSlots() (err error) {
	for left := day; left > 0 && err == nil; {
		var length time.Duration
		for length < left && rating.SlotOf(w.now.Wall+length.Milliseconds()) == rating.SlotOf(w.now.Wall) {
			length += time.Minute
		}
		err = w.countCalls(length, true)
		left -= length
	}
	return err
}

// countCalls adds the calls of a period to the bills, as one event of each customer who has called.
func (w *writer) countCalls(period time.Duration, withDetails bool) error {
	mean := w.perSecond * period.Seconds() / float64(w.customers)
	for i := range w.customers {
		if w.random.Float64() < math.Exp(-mean) {
			continue
		}
		calls := uint64(max(mean+math.Sqrt(mean)*w.random.NormFloat64()+0.5, 1))
		e := claim.Event{Price: w.price, Detail: claim.Detail{Kept: withDetails}}
		e.Event = rating.Event{Agent: customer(i), Model: model, OccurredAt: rating.UnixMS(w.now.Wall), Usage: usageOf(calls, w.random)}
		var amounts []int64
		for _, n := range e.Event.Quantities() {
			amounts = append(amounts, int64(n))
		}
		tx := w.Node.Begin(w.now)
		err := w.Buckets.Counters.AddUsage(tx, e.AppendRowKeys(nil, tenant), amounts)
		tx.End()
		if err := errors.Join(err, w.flushIfDue()); err != nil {
			return err
		}
	}
	w.pass(period)
	return nil
}

// makeCalls makes the calls of 24 hours.
func (w *writer) makeCalls() error {
	for end := w.now.Wall + day.Milliseconds(); w.now.Wall < end; {
		if err := errors.Join(w.call(customer(w.random.IntN(w.customers))), w.flushIfDue()); err != nil {
			return err
		}
		w.pass(time.Duration(w.random.ExpFloat64() / w.perSecond * float64(time.Second)).Round(time.Millisecond))
	}
	return nil
}

// call reserves and settles. It has no idempotency key, which would stay for only ten minutes.
func (w *writer) call(agent string) error {
	q := ratelimit.Request{Tenant: tenant, Agent: agent, Tokens: heldTokens * ratelimit.Token, Calls: ratelimit.Token}
	held, err := w.Holds.Open(w.now, &hold.Request{Request: q, TTL: time.Minute, Lease: true})
	if err != nil || !held.Decision.Allowed {
		return errors.Join(err, fmt.Errorf("%s got no reservation", agent))
	}
	usage := usageOf(1, w.random)
	_, _, err = w.Holds.Settle(w.now, &hold.Settlement{
		Tenant: tenant, ID: held.Hold.ID, Final: true, Used: int64(usage.InputTokens+usage.OutputTokens) * ratelimit.Token,
		Usage: &rating.Event{Model: model, Usage: usage},
	})
	return err
}

func (w *writer) flushIfDue() error {
	w.unflushed++
	if w.unflushed < callsPerFlush {
		return nil
	}
	w.Tick(w.now)
	_, err := w.Collect(w.now, 0)
	return errors.Join(err, w.flush())
}

func (w *writer) flush() error {
	w.unflushed = 0
	f := w.Peers.BeginFlush(w.now)
	err := w.store.Commit(f.Batch, false)
	w.Peers.EndFlush(f, w.now, err)
	return err
}

// collectCells walks over all cells once. A node does that all the time, with the same result.
func (w *writer) collectCells() error {
	for {
		if err := w.flush(); err != nil {
			return err
		}
		stats, err := w.Peers.CollectCells(w.now, 5*callsPerFlush)
		if err != nil || stats.Finished {
			return errors.Join(err, w.flush())
		}
	}
}
