package flush

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/storage"
)

// errStalled means that the disk has not finished a write in time.
var errStalled = errors.New("the disk does not finish a write")

// publish pushes what this node granted without waiting for the disk.
func (f *Flusher) publish() *replication.Publication {
	p := f.Replica.Peers.Publish(f.Now())
	f.send(p)
	return p
}

func (f *Flusher) send(p *replication.Publication) {
	f.Push(p.Pages, true)
	for _, s := range p.Spent {
		f.Spent(s)
	}
}

// awaitCommit waits for the result of a commit. Meanwhile the flush loop pushes granted
// consumption, which does not need the disk, and returns an error to callers that have waited too
// long. When ctx has ended, the commit gets a part of the drain timeout.
func (f *Flusher) awaitCommit(ctx context.Context, result <-chan error) error {
	began := time.Now()
	timer := time.NewTimer(min(f.StalledAfter, f.SlowAfter))
	defer timer.Stop()
	ended, giveUp := ctx.Done(), (<-chan time.Time)(nil)
	for {
		select {
		case err := <-result:
			return err
		case <-f.urgentRows():
			f.pushUrgent()
		case <-f.urgent.resume:
			f.urgent.resume = nil
		case <-timer.C:
			if err := f.Store.Err(); err != nil {
				return fmt.Errorf("%w: %w", errStalled, err)
			}
			f.duringStall(time.Since(began))
			timer.Reset(f.Interval)
		case <-ended:
			ended, giveUp = nil, time.After(f.LastPatience)
		case <-giveUp:
			return errStalled
		}
	}
}

func (f *Flusher) duringStall(took time.Duration) {
	if took >= f.SlowAfter {
		f.Health.Degrade(health.ReasonSlow, fmt.Sprintf("a flush takes longer than %v", f.SlowAfter))
	}
	if took < f.StalledAfter {
		return
	}
	f.Replica.Node.SetLagging()
	p := f.publish()
	if took >= f.Patience {
		f.Waiters.fail(p.Gen, fmt.Errorf("%w: waited %v", errStalled, f.Patience))
	}
}

// Last runs the last flush, after Run has ended. It returns its pages, or why there is none. failure is what stopped the node.
func (f *Flusher) Last(ctx context.Context, failure error) ([]*antientropy.Page, error) {
	switch {
	case f.Replica.Peers.Flushing():
		return nil, errStalled
	case f.Store.Full():
		return nil, storage.ErrFull
	case errors.Is(failure, storage.ErrFailed):
		return nil, storage.ErrFailed
	}
	changes, err := f.Replica.Peers.BeginLastFlush(f.Now())
	if err != nil {
		f.Log.Warn("the next start counts what was reserved, not what was consumed", "error", err)
	}
	ended, end := context.WithCancel(ctx)
	end() // there is no time to wait for a disk that stalls
	if err := f.commit(ended, changes, false); err != nil {
		if !errors.Is(err, errStalled) {
			f.Replica.Peers.EndFlush(changes, f.Now(), err)
		}
		return nil, err
	}
	f.Replica.Peers.EndFlush(changes, f.Now(), nil)
	return changes.Pages, nil
}
