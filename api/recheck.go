package api

import (
	"sync"
	"time"

	"github.com/openclaw/clawd/internal/access"
)

// recheckInterval is the maximum time for which an open call continues after its key has ended.
const recheckInterval = 500 * time.Millisecond

// Recheck returns an error if a caller that was admitted earlier would not be admitted now.
func Recheck(caller *access.Caller, now time.Time) error {
	return refusalOf(caller.Recheck(now.UnixMilli()))
}

// Watch calls end, once, when the key of an open call is revoked, replaced or expired, or when also returns an error. also may be
// nil. Call stop when the call is over. After stop has returned, end does not run; therefore end must not call stop.
func Watch(now func() time.Time, caller *access.Caller, also func() error, end func(cause error)) (stop func()) {
	w := &watcher{now: now, caller: caller, also: also, end: end}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(recheckInterval, w.check)
	return w.stop
}

// Watch is the function Watch with the clock of the gateway.
func (g *Gateway) Watch(caller *access.Caller, also func() error, end func(cause error)) (stop func()) {
	return Watch(g.Date, caller, also, end)
}

// watcher polls with a timer, so that a short call costs no goroutine.
type watcher struct {
	now    func() time.Time
	caller *access.Caller
	also   func() error
	end    func(error)

	mu      sync.Mutex
	timer   *time.Timer
	stopped bool
}

func (w *watcher) check() {
	err := Recheck(w.caller, w.now())
	if err == nil && w.also != nil {
		err = w.also() // without the lock: it may ask another machine, and stop must not wait for that
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.stopped:
	case err != nil:
		w.end(err)
	default:
		w.timer.Reset(recheckInterval)
	}
}

func (w *watcher) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stopped = true
	w.timer.Stop()
}
