package main

import (
	"context"
	"errors"
	"os"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/replay"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/cluster"
)

// node is the clawd of one run.
type node struct {
	*cluster.Node
	cluster *cluster.Cluster
	dir     string
}

// startNode starts a node with the policies of a kind of limiter. The caller must call remove.
func (s *settings) startNode(ctx context.Context, bin string, l *replay.Load, kind string, capacity float64) (*node, error) {
	dir, err := os.MkdirTemp("", "clawd-surge-")
	if err != nil {
		return nil, err
	}
	n := &node{cluster: cluster.New(bin, dir), dir: dir}
	n.Node, err = n.cluster.Add("surge")
	if err == nil {
		err = n.Start(ctx)
	}
	if err == nil {
		err = s.configure(ctx, n.Client, l, kind, capacity)
	}
	if err != nil {
		return nil, errors.Join(err, n.remove())
	}
	return n, nil
}

func (n *node) remove() error { return errors.Join(n.cluster.Close(), os.RemoveAll(n.dir)) }

func (s *settings) configure(ctx context.Context, cl *client.Client, l *replay.Load, kind string, capacity float64) error {
	policies := staticPolicies(l)
	if kind == adaptive {
		delay := s.delay.Milliseconds()
		pool := client.Pool{Name: poolName, CapacityPerSecond: ratelimit.Decimal(capacity * 1e6), MaxQueueDelayMS: &delay}
		if _, err := cl.Pools.Put(ctx, pool); err != nil {
			return err
		}
		policies = pooledPolicies(l, capacity)
	}
	for _, p := range policies {
		if _, err := cl.Policies.Put(ctx, p); err != nil {
			return err
		}
	}
	return nil
}
