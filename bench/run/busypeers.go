package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/openclaw/clawd/test/process"
)

// busyPeers are processes that use as much processor time as the peers of a node did in their last turn. A no-op server
// next to them shows what sharing the machine costs; no node with peers on the same machine can be faster.
type busyPeers struct {
	peers   []*process.Process
	busy    []*target
	perTick time.Duration // of each busy process
}

// besideBusyPeers returns the no-op server next to processes that are as busy as the peers of the first of the nodes.
func (b *bench) besideBusyPeers(ctx context.Context, noop, nodes *target) (*busyPeers, *target, error) {
	f := &busyPeers{peers: nodes.procs[1:]}
	t := *noop
	t.name, t.label = "shared", fmt.Sprintf("%s, next to %d processes as busy as the peers", noop.label, len(f.peers))
	t.beside = f.work
	for range f.peers {
		busy, err := b.startBaseline(ctx, "busy", "a busy process")
		if err != nil {
			return nil, nil, err
		}
		f.busy = append(f.busy, busy)
		t.procs = append(t.procs[:len(t.procs):len(t.procs)], busy.procs...)
	}
	return f, &t, nil
}

// measure runs during a turn of the nodes and measures the processor time of their peers.
func (f *busyPeers) measure(context.Context) (end func() error, err error) {
	before, err := cpuOf(f.peers)
	began := time.Now()
	return func() error {
		after, err := cpuOf(f.peers)
		f.perTick = perTick(after-before, time.Since(began), len(f.peers))
		return err
	}, err
}

// perTick returns the CPU time of each of n processes per flush interval, at most the whole interval.
func perTick(used, during time.Duration, n int) time.Duration {
	share := used.Seconds() / max(during.Seconds(), 1e-9) / float64(max(n, 1))
	return time.Duration(min(share, 1) * float64(interval))
}

// work keeps the processes busy during a turn of the no-op server.
func (f *busyPeers) work(ctx context.Context) (end func() error, err error) {
	return func() error { return f.set(ctx, 0) }, f.set(ctx, f.perTick)
}

func (f *busyPeers) set(ctx context.Context, work time.Duration) (err error) {
	for _, t := range f.busy {
		_, failed := get(ctx, t.url+"/busy?work="+work.String())
		err = errors.Join(err, failed)
	}
	return err
}
