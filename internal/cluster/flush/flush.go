package flush

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/storage"
)

// Flusher commits the flushes of a replica.
type Flusher struct {
	Replica *replica.Replica
	Store   *storage.Store
	Disk    *Disk
	Push    func(pages []*antientropy.Page, isUrgent bool) // to all peers
	Spent   func(bucket.Spent)                             // is called with what agents used
	Now     func() crdt.Instant
	Waiters *Waiters
	Health  *health.Status
	Metrics *Metrics
	Log     *slog.Logger

	Interval     time.Duration
	SlowAfter    time.Duration // a flush that takes longer degrades the node
	StalledAfter time.Duration // after this time, granted consumption is pushed before the flush ends
	Patience     time.Duration // after this time, waiting callers get an error
	LastPatience time.Duration // how long a node that stops waits for a write that does not end

	beat    beat
	urgent  urgentPace
	reserve reserve
}

// Metrics are the series about flushes.
type Metrics struct {
	seconds prometheus.Histogram
	bytes   prometheus.Counter
	Errors  prometheus.Counter
}

// NewMetrics creates and registers the series.
func NewMetrics(r *telemetry.Registry) *Metrics {
	return &Metrics{
		seconds: r.Histogram("clawd_flush_duration_seconds", "Time to commit one flush with its fsync.",
			.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10),
		bytes:  r.Counter("clawd_flush_bytes_total", "Bytes of committed flushes."),
		Errors: r.Counter("clawd_flush_errors_total", "Flushes that the disk rejected; the next flush contains their changes."),
	}
}

// Run stores and pushes changes at least every Interval, and at once when a caller waits, but see Pause and sharing.go.
// It is the only goroutine that commits flushes; callers that wait during a flush share the next one.
func (f *Flusher) Run(ctx context.Context) error {
	f.beat = newBeat(time.Now(), f.Interval)
	timer := time.NewTimer(f.Interval)
	defer timer.Stop()
	// No caller waits for a flush that will not happen: when a node fails, its calls
	// end at once and not with the patience of its drain.
	defer f.Waiters.Close()
	node := f.Replica.Node
	began := f.Now().Mono
	var pace pace
	pause := func() {
		if now := f.Now().Mono; pace.pauses(now, f.Waiters.takePeak()) {
			time.Sleep(Pause - time.Duration(now-began))
		}
	}
	var sharing sharing
	step := time.NewTimer(sharingStep)
	step.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-f.urgentRows():
			f.pushUrgent()
			continue
		case <-f.urgent.resume:
			f.urgent.resume = nil
			continue
		case <-timer.C:
			timer.Reset(f.beat.wait(time.Now()))
		case <-node.FlushRequests():
			pause()
		case <-node.SharedRequests():
			if node.Sharers() == 0 { // Another flush has served them.
				continue
			}
			if sharing.begins(f.Now().Mono, node.Sharers()) {
				step.Reset(sharingStep)
				continue
			}
			pause()
		case <-step.C:
			if sharing.continues(f.Now().Mono, node.Sharers()) {
				step.Reset(sharingStep)
				continue
			}
		}
		step.Stop()
		began = f.Now().Mono
		sharing.flushed(began, node.TakeSharers())
		switch err := f.flush(ctx); {
		case errors.Is(err, storage.ErrFailed):
			return err // nothing reaches the disk any more: start again
		case errors.Is(err, errStalled):
			return nil // ctx has ended, and a second flush must not begin before this one ends
		}
	}
}

// flush runs one flush to its end. An error leaves everything in memory for the next one. What this node grants reaches
// the peers nevertheless.
func (f *Flusher) flush(ctx context.Context) error {
	began := f.Now()
	letOthersPoll()
	freed := f.Store.Freed()
	isFull := f.Store.Full() && f.Store.Err() == nil // a store that failed ends the node
	if isFull && !f.mayFreeSpace(freed, began.Mono) {
		err := fmt.Errorf("flush refused: %w", storage.ErrFull)
		f.failed(f.publish().Gen, err)
		return err
	}
	changes := f.Replica.Peers.BeginFlush(began)
	isUrgent := changes.Cells.Urgent()
	if changes.PushEarly {
		f.Push(changes.Pages, isUrgent)
	}
	rows, repeated := changes.Cells.Repeated(repeatWindow(f.Interval, len(changes.Pages) > 0))
	f.beat.pushed(time.Now(), max(rows, rowsOf(changes.Pages)), repeated)
	changes.Cells.Spent(f.Spent)
	err := f.commit(ctx, changes, isFull && f.fitsReserve(changes, freed))
	if errors.Is(err, errStalled) {
		return err // the flush goes on: the disk may finish it yet
	}
	f.Replica.Peers.EndFlush(changes, f.Now(), err)
	if err != nil {
		gen := changes.Gen
		if isFull {
			gen = f.publish().Gen // each flush may be such an attempt, and the peers still need what this node grants
		}
		f.failed(gen, err)
		return err
	}
	if !changes.PushEarly {
		f.Push(changes.Pages, isUrgent) // first, so that a write that waits for replicas finds its push on the way
	}
	f.Disk.flushed.Store(freed)
	f.Waiters.done(changes.Gen)
	if !isFull {
		f.Health.Degrade(health.ReasonFlush, "")
	}
	return nil
}

func rowsOf(pages []*antientropy.Page) (rows int) {
	for _, p := range pages {
		rows += len(p.Entries)
	}
	return rows
}

func (f *Flusher) failed(gen uint64, err error) {
	f.beat.parts = parts{since: time.Now()} // each attempt repeats the work of the failed ones
	f.Replica.Node.SetLagging()
	f.Waiters.fail(gen, err)
	f.Metrics.Errors.Inc()
	f.Health.Degrade(health.ReasonFlush, fmt.Sprintf("changes are kept in memory only: %v", err))
}

// letOthersPoll wakes another thread of the Go runtime. On a lightly loaded node, one thread answers all calls and polls
// the network between them. If the flush timer fires there, that thread runs the flush, and no thread polls the network
// until another goroutine becomes runnable. An execution trace showed calls waiting 3 to 5 ms. A new goroutine causes
// that wake-up at almost no cost.
func letOthersPoll() { go func() {}() }

// commit writes the batch of a flush. A commit that does not return cannot be ended:
// some time after ctx has ended, commit returns errStalled and leaves it alone.
func (f *Flusher) commit(ctx context.Context, changes *replication.Flush, usesReserve bool) error {
	if changes.Batch.Len() == 0 {
		return f.Store.Err() // No fsync is needed, but a halted store also ends an idle node.
	}
	began := f.Now().Mono
	result := make(chan error, 1)
	go func() { result <- f.write(changes.Batch, usesReserve) }()
	err := f.awaitCommit(ctx, result)
	if errors.Is(err, errStalled) {
		return err
	}
	took := time.Duration(f.Now().Mono - began)
	f.Metrics.seconds.Observe(took.Seconds())
	f.Metrics.bytes.Add(float64(changes.Batch.Bytes()))
	if took < f.SlowAfter {
		f.Health.Degrade(health.ReasonSlow, "")
	}
	return err
}
