package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	embedded "github.com/openclaw/clawd/node"
	"github.com/openclaw/clawd/storage"
)

// collectionTime covers four rounds of a node's collection.
const collectionTime = 45 * time.Second

func (s *clawdSeller) storedLater(ctx context.Context) (float64, error) {
	n := s.nodes[0]
	if err := n.proc.Stop(); err != nil {
		return 0, err
	}
	if err := collectAfter(ctx, n.dir, storedAfter); err != nil {
		return 0, err
	}
	dir := filepath.Join(n.dir, "store")
	store, err := storage.OpenPebble(dir, storage.Options{})
	if err != nil {
		return 0, err
	}
	if err := errors.Join(store.Reclaim(ctx), store.Close()); err != nil {
		return 0, err
	}
	return bytesOfFiles(filepath.Join(dir, "*.sst"))
}

// collectAfter runs a node on a data directory, and lets its clock skip some time. The records
// state their own expiries, so the result also holds for the directory of an earlier release.
func collectAfter(ctx context.Context, dir string, later time.Duration) error {
	const anyPort = "127.0.0.1:0"
	var skipped atomic.Int64
	n, err := embedded.Open(ctx, embedded.Options{
		DataDir: dir, HTTPAddr: anyPort, PeerAddr: anyPort, GossipAddr: anyPort, Logger: slog.New(slog.DiscardHandler),
		Now: func() time.Time { return time.Now().Add(time.Duration(skipped.Load())) },
	})
	if err != nil {
		return err
	}
	select {
	case <-n.Ready():
		skipped.Store(int64(later))
		err = pause(ctx, collectionTime)
	case <-n.Done():
		err = errors.New("the node has stopped before its collection")
	}
	return errors.Join(err, n.Close(ctx))
}

func bytesOfFiles(pattern string) (bytes float64, err error) {
	files, _ := filepath.Glob(pattern)
	if len(files) == 0 {
		return 0, fmt.Errorf("no file matches %s", pattern)
	}
	for _, file := range files {
		info, err := os.Stat(file)
		if err != nil {
			return 0, err
		}
		bytes += float64(info.Size())
	}
	return bytes, nil
}
