package fallback

import (
	"context"
	"sync"
	"time"
)

const (
	// RestartWait is the first part of an outage, in which a call that needs a node waits for one.
	RestartWait = 5 * time.Second
	// restartStep separates the probes of the waiting calls.
	restartStep = 100 * time.Millisecond
)

// Restart lets calls wait for a node that restarts. All calls share one probe at a time. The zero
// value has no outage. Restart is safe for concurrent use.
type Restart struct {
	mu        sync.Mutex
	end       time.Time // of the waiting
	isProbing bool
	probedAt  time.Time // when the last probe has ended
	readyAt   time.Time // when the last successful probe has ended
}

// Begin notes the beginning of an outage.
func (r *Restart) Begin(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.end = now.Add(RestartWait)
}

// Await reports whether a probe has succeeded before RestartWait or ctx has ended.
func (r *Restart) Await(ctx context.Context, probe func(context.Context) error) bool {
	began := time.Now()
	r.mu.Lock()
	end := r.end
	r.mu.Unlock()
	ctx, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	step := time.NewTicker(restartStep)
	defer step.Stop()
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-step.C:
			if r.beginProbe() {
				r.endProbe(probe(ctx))
			}
		}
		if r.wasReadyAfter(began) {
			return true
		}
	}
	return false
}

func (r *Restart) beginProbe() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isProbing || time.Since(r.probedAt) < restartStep/2 {
		return false
	}
	r.isProbing = true
	return true
}

func (r *Restart) endProbe(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isProbing = false
	r.probedAt = time.Now()
	if err == nil {
		r.readyAt = r.probedAt
	}
}

func (r *Restart) wasReadyAfter(instant time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.readyAt.After(instant)
}
