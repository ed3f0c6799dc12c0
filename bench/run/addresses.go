package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/ratelimit"
)

// addresses measures a limit for each address, under the node's policy and in the request.
func addresses(ctx context.Context, b *bench) (section, error) {
	s := section{Setup: fmt.Sprintf("%d addresses make one call each, in batches of 1,000, under a limit of 100 calls a minute. Their names begin with `forget-idle:`.", b.many)}
	s.head("limit", "CPU µs/address")
	_, stored, err := b.meetAddresses(ctx, nil)
	if err = errors.Join(err, b.stopAll()); err != nil {
		return s, err
	}
	n, sent, err := b.meetAddresses(ctx, &client.InlinePolicy{Capacity: 100, RefillRate: ratelimit.Whole(100), IntervalSeconds: ratelimit.Whole(60)})
	if err != nil {
		return s, err
	}
	s.row("the node's policy", fmt.Sprintf("%.1f", stored.micros))
	s.row("in the request", fmt.Sprintf("%.1f", sent.micros))

	const patience = 25 * time.Minute
	began := time.Now()
	left := bytesOf(n, "*.sst")
	peak := left
	for left > peak/100 && time.Since(began) < patience && ctx.Err() == nil {
		task.Sleep(ctx, 10*time.Second)
		left = bytesOf(n, "*.sst")
		peak = max(peak, left)
	}
	s.note("After %.0f minutes, the tables of the store have shrunk from %.0f MB to %.1f MB. Its write-ahead logs, which Pebble reuses, take %.0f MB.",
		time.Since(began).Minutes(), peak/1e6, left/1e6, bytesOf(n, "*.log")/1e6)
	s.Goals = []goal.Goal{
		goal.AtMost("CPU of a new address with its limit ÷ under a policy", sent.micros/stored.micros, 1.5, "%.2f"),
		goal.AtMost("tables of forgotten addresses ÷ their peak", left/peak, 0.1, "%.2f"),
	}
	return s, ctx.Err()
}

// meetAddresses starts a node, and returns what it spends on a new address.
func (b *bench) meetAddresses(ctx context.Context, limit *client.InlinePolicy) (*node, cost, error) {
	n, _, err := b.startWithGateway(ctx, "--redis-addr", "--default-policy", "100/1m")
	if err != nil {
		return nil, cost{}, err
	}
	checks := make([]wire.BatchCheck, 1000)
	c, err := costOf(ctx, n.proc, b.many, func() error {
		for first := 0; first < b.many; first += len(checks) {
			for i := range checks {
				address := net.IP(binary.BigEndian.AppendUint32(nil, uint32(first+i)*2654435761))
				checks[i] = wire.BatchCheck{Agent: ratelimit.ForgetIdlePrefix + "http:" + address.String(), Policy: limit}
			}
			if result, err := n.Agents.ConsumeBatch(ctx, client.BatchRequest{Checks: checks}); err != nil || !result.Allowed {
				return errors.Join(errors.New("a batch of new addresses was not allowed"), err)
			}
		}
		return nil
	})
	b.say("a new address: %v", c)
	return n, c, err
}

// bytesOf adds up the files of a node's store that match a pattern.
func bytesOf(n *node, pattern string) (sum float64) {
	files, _ := filepath.Glob(filepath.Join(n.dir, "store", pattern)) // the pattern is valid
	for _, file := range files {
		if info, err := os.Stat(file); err == nil { // A compaction may have removed the file.
			sum += float64(info.Size())
		}
	}
	return sum
}
