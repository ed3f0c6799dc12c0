package service

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/service/webhook"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// newService returns the service of a single node without sockets and without a disk. In a bubble of testing/synctest, its time is
// virtual. Agents have 10 tokens and get one a second.
func newService(t *testing.T) *Service {
	t.Helper()
	return newServiceWith(t, ratelimit.Policy{Name: "default", Capacity: 10, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(1)})
}

func newServiceWith(t *testing.T, defaultPolicy ratelimit.Policy) *Service {
	t.Helper()
	store, err := storage.New(storage.NewMemory())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	began := time.Now()
	now := func() crdt.Instant {
		return crdt.Instant{Wall: time.Now().UnixMilli(), Mono: time.Since(began).Nanoseconds() + 1}
	}
	var r *replica.Replica
	var flushing sync.Mutex
	wait := func(_ context.Context, w commit.Wait) error {
		if w.None() {
			return nil
		}
		flushing.Lock()
		defer flushing.Unlock()
		return flush(r, now())
	}
	p := NewProcess(Options{
		Now: now, Wait: wait, Degraded: func() []string { return nil }, Guard: access.NewGuard(access.Options{}),
		Telemetry: telemetry.NewRecorder(telemetry.NewRegistry(prometheus.NewRegistry()), -1), Name: func() string { return "a" },
		Logger: slog.New(slog.DiscardHandler), Notify: func(webhook.Event) {},
		HasPeers: func() bool { return false }, FlushFails: func() bool { return false },
	})
	p.Guard.Load(func() {
		r, err = replica.Open(replica.Options{
			Cluster: "test", Node: 1, Name: "a", Run: 1, Store: store, Quotas: p.Guard, Setting: p.LearnSetting,
			Default: defaultPolicy,
		}, now())
	})
	if err != nil {
		t.Fatal(err)
	}
	r.Rights.Confirm(now())
	return p.Load(1, r, nil)
}

// flush stores what a replica has changed.
func flush(r *replica.Replica, now crdt.Instant) error {
	changes := r.Peers.BeginFlush(now)
	err := r.Node.Store.Commit(changes.Batch, true)
	r.Peers.EndFlush(changes, now, err)
	return err
}

// must is for steps that no test is about.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
