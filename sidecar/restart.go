package sidecar

import (
	"context"
	"io"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/platform/task"
)

// This file lets the runs of agents survive the restart of a sidecar that has no substitute.
//
// The clients of OpenAI and Anthropic repeat a failed call twice. If the port is closed, they have
// used both repetitions after 1.1 to 1.5 seconds, and the run dies. If they get an answer, they wait
// for as long as its Retry-After says, up to a minute. So a sidecar that closed its port and then
// waited 14 seconds for one stream would end all other runs.
//
// The invariant is that the port is closed only between the last step of one process and the start of
// the next. While the port is open and the sidecar cannot serve, a call is held: it waits without a
// reservation, so that it uses up no repetition. It then gets a Retry-After that outlasts the restart.

// The phases of a restart, in their order.
const (
	serving   int32 = iota
	lingering       // Pause has begun, and new calls still pass
	holding         // new calls are held
	parked          // no call is open, and Options.Front gets no more requests, because its node closes
	closed
)

const (
	// longestHold is below the timeouts of load balancers, which are usually a minute.
	longestHold = 50 * time.Second
	// restartTime is how long a client leaves the next process to open the port.
	restartTime = 5 * time.Second
	// loadingTime is how long a call waits for a node that starts. A node that needs longer is
	// probably copying the data of its peers, which can serve the call.
	loadingTime = 10 * time.Second
	// farewellTime is for the answers to the held calls. The port is closed meanwhile.
	farewellTime = 500 * time.Millisecond
)

// restart counts the requests for which a restart waits. A request increments its count before it
// reads the phase, and a restart sets the phase before it reads the count. So either the request is
// held, or the restart waits for it.
type restart struct {
	phase atomic.Int32
	// early and late are the open calls that have begun before and after Pause.
	early, late atomic.Int64
	// busy are all requests that are not held, including those of Options.Front.
	busy atomic.Int64

	deadline time.Time     // of Pause; it is set before the phase holding
	over     chan struct{} // closed when the port closes
}

func (r *restart) hasNoCalls() bool { return r.early.Load() == 0 && r.late.Load() == 0 }

// Pause returns when no call is open, or when ctx, which must have a deadline, ends. New calls pass
// until the calls that are open now have ended, for at most linger: one of those may be a parent that
// needs the calls of its sub-agents. From then on, new calls are held. Call Stop and Close afterwards.
func (s *Server) Pause(ctx context.Context, linger time.Duration) {
	r := &s.restart
	s.AnnounceStop()
	r.deadline, _ = ctx.Deadline()
	r.phase.Store(lingering)
	lingers, cancel := context.WithTimeout(ctx, linger)
	defer cancel()
	pollUntil(lingers, func() bool { return r.early.Load() == 0 })
	r.phase.Store(holding)
	pollUntil(ctx, r.hasNoCalls)
}

// park ends all requests but the held ones, and reports whether the port can stay open.
func (s *Server) park(ctx context.Context) bool {
	r := &s.restart
	if !r.hasNoCalls() {
		return false
	}
	r.phase.Store(parked)
	s.tunnels.close()
	return pollUntil(ctx, func() bool { return r.busy.Load() == 0 })
}

// Close answers the held calls and closes the listener, if Stop has left it open. It should be the
// last step of a process.
func (s *Server) Close(ctx context.Context) {
	if s.restart.phase.Load() == parked {
		_ = s.closePort(ctx) // Only held calls remain, and their clients repeat them.
	}
}

func (s *Server) closePort(ctx context.Context) error {
	s.restart.phase.Store(closed)
	close(s.restart.over)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), farewellTime)
	defer cancel()
	return s.http.Stop(ctx)
}

// untilParked is the handler of the listener.
func (s *Server) untilParked(front http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.restart.busy.Add(1)
		defer s.restart.busy.Add(-1)
		if s.restart.phase.Load() >= parked {
			s.holdForRestart(w, r)
			return
		}
		front.ServeHTTP(w, r)
	})
}

// serveOrHold is the handler of the proxy.
func (s *Server) serveOrHold(w http.ResponseWriter, r *http.Request) {
	if !s.awaitLoaded(r.Context()) {
		discardBody(r)
		s.postpone(w, r, api.ErrLoading, restartTime)
		return
	}
	if !s.serveUnlessHolding(w, r) {
		s.holdForRestart(w, r)
	}
}

func (s *Server) serveUnlessHolding(w http.ResponseWriter, r *http.Request) (isServed bool) {
	open := &s.restart.early
	if s.restart.phase.Load() != serving {
		open = &s.restart.late
	}
	if isTunnel := len(r.Header["Upgrade"]) > 0; !isTunnel { // A tunnel may never end.
		open.Add(1)
		defer open.Add(-1)
	}
	if s.restart.phase.Load() >= holding {
		return false
	}
	s.serve(w, r)
	return true
}

// awaitLoaded reports whether the node has loaded its data, or does so soon.
func (s *Server) awaitLoaded(ctx context.Context) bool {
	if s.gateway.CheckLoaded() == nil {
		return true
	}
	select {
	case <-s.opts.API.Loaded:
		return true
	case <-time.After(min(loadingTime, s.opts.Listener.Patience.Body/2)): // The body is still unread.
	case <-s.stopping.Done():
	case <-ctx.Done():
	}
	return false
}

// holdForRestart answers a request when the port closes, or after longestHold.
func (s *Server) holdForRestart(w http.ResponseWriter, r *http.Request) {
	s.restart.busy.Add(-1)
	defer s.restart.busy.Add(1)
	timeout := time.After(longestHold)
	discardBody(r)
	wait := restartTime
	select {
	case <-s.restart.over:
	case <-r.Context().Done():
	case <-timeout:
		// A long call is in the way. The client has few repetitions, so each must last long.
		wait += min(max(time.Until(s.restart.deadline), 0), longestHold)
	}
	w.Header().Set("Connection", "close")
	s.postpone(w, r, errStopped, wait)
}

// discardBody reads a request to its end. A client that is still sending a long prompt when its
// connection closes would get a broken pipe instead of the answer.
func discardBody(r *http.Request) {
	_, _ = io.CopyN(io.Discard, r.Body, maxBuffer+1) // The answer is the same after an error.
}

// postpone tells a client when to repeat a call that has had no effect.
func (s *Server) postpone(w http.ResponseWriter, r *http.Request, cause error, wait time.Duration) {
	w.Header().Set("Retry-After", strconv.Itoa(int(wait/time.Second)))
	s.reject(w, r, cause)
}

// pollUntil reports whether a condition holds before ctx ends.
func pollUntil(ctx context.Context, holds func() bool) bool {
	for !holds() {
		if ctx.Err() != nil {
			return false
		}
		task.Sleep(ctx, 10*time.Millisecond)
	}
	return true
}
