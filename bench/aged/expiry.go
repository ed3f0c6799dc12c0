package main

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/storage"
)

// expiryCost returns the CPU time that finding, deleting and compacting an expired call takes. One walk
// over all calls takes a node a day, so a replica makes it without pauses. Four hours after the last
// call, a twelfth of them has expired.
func expiryCost(ctx context.Context, from store, cacheBytes int64) (each time.Duration, err error) {
	dir, err := os.MkdirTemp("", "clawd-aged-")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := os.CopyFS(dir, os.DirFS(from.dir)); err != nil {
		return 0, err
	}
	w := &writer{now: crdt.Instant{Wall: time.Now().Add(4 * time.Hour).UnixMilli(), Mono: 1}}
	if w.store, err = storage.OpenPebble(datadir.Store(dir), storage.Options{CacheBytes: cacheBytes}); err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, w.store.Close()) }()
	records, last := 0, ""
	err = w.store.Heads(string(crdt.SpaceClaim), "", func(key string, reg crdt.Register) bool {
		if reg.ExpiresAt < w.now.Wall {
			records++
			last = key
		}
		return true
	})
	if err := errors.Join(err, w.open()); err != nil {
		return 0, err
	}
	if records == 0 {
		return 0, errors.New("no call has expired")
	}
	used, err := cpuDuring(os.Getpid(), func() error { return w.collectUpTo(ctx, last) })
	return used / time.Duration(records), err
}

// collectUpTo collects registers until one is gone, and compacts the store.
func (w *writer) collectUpTo(ctx context.Context, key string) error {
	for {
		_, err := w.Collect(w.now, 0)
		if err := errors.Join(err, w.flush(), ctx.Err()); err != nil {
			return err
		}
		if remains, err := w.store.HasRegister(key); err != nil || !remains {
			return errors.Join(err, w.store.Reclaim(ctx))
		}
	}
}
