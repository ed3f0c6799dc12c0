package main

import (
	"context"
	"net/http"
	"sync/atomic"
	"syscall"
	"time"
)

// burstEvery is the interval at which a busy process works. It equals the interval of pushes between nodes.
const burstEvery = 100 * time.Millisecond

// serveBusy imitates a peer that merges pages. Every burstEvery, it uses the CPU time that /busy?work=… has set, in one
// burst. Several such processes work at the same instants, because a node pushes to all peers together.
func serveBusy(ctx context.Context, addr string) error {
	var work atomic.Int64
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for pause(ctx, burstEvery-time.Duration(time.Now().UnixNano())%burstEvery) {
			burn(time.Duration(work.Load()))
		}
	}()
	err := serveHTTP(ctx, addr, busy(&work))
	<-ended
	return err
}

func busy(work *atomic.Int64) http.Handler {
	m := http.NewServeMux()
	m.HandleFunc("GET /readyz", ready)
	m.HandleFunc("GET /busy", func(w http.ResponseWriter, r *http.Request) {
		d, err := time.ParseDuration(r.FormValue("work"))
		if err != nil || d < 0 || d > burstEvery {
			http.Error(w, "work is a duration of at most "+burstEvery.String(), http.StatusBadRequest)
			return
		}
		work.Store(int64(d))
	})
	return m
}

// pause returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// burn uses an amount of CPU time, however long that takes.
func burn(d time.Duration) {
	for end := used() + d; used() < end; {
	}
}

// used returns the CPU time of this process.
func used() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
