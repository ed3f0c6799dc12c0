package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/test/cluster"
)

// measurePeer adds a second node to the aged store, and measures the work that reads all of it.
func (b *bench) measurePeer(ctx context.Context) (err error) {
	from, err := b.store(ctx, mainWorkload.reduced(b.scale))
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "clawd-aged-")
	if err != nil {
		return err
	}
	nodes := cluster.New(b.clawd, dir)
	defer func() { err = errors.Join(err, nodes.Close(), os.RemoveAll(dir)) }()
	aged, err := nodes.Add(nodeName)
	if err != nil {
		return err
	}
	added, err := nodes.Add("added", "--audit-interval", "1s")
	if err != nil {
		return err
	}
	if err := os.CopyFS(aged.DataDir(), os.DirFS(from.dir)); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	b.head("Work", "CPU time of all nodes")
	var before time.Duration
	for _, step := range []struct {
		name string
		run  func(context.Context) error
	}{
		{"start", aged.Start},
		{"add a node", added.Start},
		{"consistency check", func(ctx context.Context) error { return awaitCheck(ctx, added) }},
	} {
		if err := step.run(ctx); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
		after, err := cpuOfNodes(nodes)
		if err != nil {
			return err
		}
		b.row(step.name, (after - before).Round(10*time.Millisecond))
		before = after
	}
	return nil
}

func cpuOfNodes(nodes *cluster.Cluster) (sum time.Duration, err error) {
	for _, n := range nodes.Nodes() {
		if !n.Started() {
			continue
		}
		used, err := cpuOf(n.Process().PID())
		if err != nil {
			return 0, err
		}
		sum += used
	}
	return sum, nil
}

func awaitCheck(ctx context.Context, n *cluster.Node) error {
	for {
		if checks, err := n.Metric(ctx, "clawd_audit_rounds_total"); err != nil || checks > 0 {
			return err
		}
		task.Sleep(ctx, 2*time.Second)
	}
}
