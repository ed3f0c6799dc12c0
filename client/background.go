package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"
)

const (
	// maxReports bounds the reports that wait for a node.
	maxReports = 100_000
	// reportSenders is how many reports are on their way at a time. Each waits for a disk.
	reportSenders = 16
)

// background owns the goroutines of a client. They exist only while they have work.
type background struct {
	indebted sync.Map // has each *outage with debts as a key

	ctx     context.Context //nolint:containedctx // the lifetime of the goroutines
	stop    context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex
	reports []report
	senders int
	pending int           // the reports in the queue and at the senders
	drained chan struct{} // closed when pending reaches 0
}

// report is a call that is repeated until a node answers it.
type report func(context.Context) error

// start runs work in a goroutine, unless the client is closed.
func (b *background) start(work func(context.Context)) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ctx.Err() != nil {
		return false
	}
	b.running.Go(func() { work(b.ctx) })
	return true
}

// add queues a report, unless the queue is full or the client is closed.
func (b *background) add(r report) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ctx.Err() != nil || b.pending >= maxReports {
		return false
	}
	if b.pending == 0 {
		b.drained = make(chan struct{})
	}
	b.pending++
	b.reports = append(b.reports, r)
	if b.senders < reportSenders {
		b.senders++
		b.running.Go(b.send)
	}
	return true
}

func (b *background) send() {
	for r := b.next(); r != nil; r = b.next() {
		err := r(b.ctx)
		again := mayPassLater(err)
		if again {
			sleep(b.ctx, jitter(time.Second))
		} else if err != nil {
			slog.Error("clawd has refused a report of usage", "error", err)
		}
		b.finish(r, again)
	}
}

// mayPassLater reports whether a report has failed for a cause that ends by itself.
func mayPassLater(err error) bool {
	refusal, answered := errors.AsType[*Error](err)
	return isUnanswered(err) || (answered && refusal.Status == http.StatusTooManyRequests)
}

// next returns the oldest report, or nil if the sender must end.
func (b *background) next() report {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.reports) == 0 || b.ctx.Err() != nil {
		b.senders--
		return nil
	}
	r := b.reports[0]
	b.reports[0] = nil
	b.reports = b.reports[1:]
	return r
}

// finish ends an attempt. A report that is repeated goes last, so that it blocks no other.
func (b *background) finish(r report, again bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if again {
		b.reports = append(b.reports, r)
		return
	}
	b.pending--
	if b.pending == 0 {
		close(b.drained)
	}
}

// Close waits until the nodes have answered all settlements that the client still repeats, and the
// reports of the calls that its middlewares have granted in an outage, or until ctx ends.
// Open holds get the rest of their five minutes, and are no longer renewed. The error says
// how many reports are lost.
func (c *Client) Close(ctx context.Context) error {
	if err := c.Holds.handOver(ctx); err != nil {
		slog.WarnContext(ctx, "clawd cannot hand over its holds", "error", err)
	}
	c.reportDebts()
	b := &c.t.background
	b.mu.Lock()
	drained := b.drained
	b.mu.Unlock()
	if drained != nil {
		select {
		case <-drained:
		case <-ctx.Done():
		}
	}
	b.mu.Lock()
	b.stop()
	b.mu.Unlock()
	b.running.Wait()
	c.t.open.leases.Close()
	if c.t.ownsHTTPClient {
		c.t.opts.HTTPClient.CloseIdleConnections()
	}
	if b.pending > 0 {
		return fmt.Errorf("%w: %d reports of usage are lost, because no node has answered them in time", ErrUnavailable, b.pending)
	}
	return nil
}
