//go:build system && root

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/node"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/netns"
)

// The node runs in this process, because the test sets its clock. With SmallStore, its disk is full
// below 34 MiB of free space, and recovers above 41 MiB.
func TestADiskThatCallsHaveFilledRecoversUnderTraffic(t *testing.T) {
	t.Parallel()
	const size, free = 200 << 20, 52 << 20
	disk, err := netns.NewDisk(size)
	must(t, err)
	defer disk.Close()
	must(t, os.WriteFile(filepath.Join(disk.Path(), "other"), make([]byte, size-free), 0o600))

	ctx := within(t, 10*time.Minute)
	var passed atomic.Int64
	const anyPort = "127.0.0.1:0"
	n, err := node.Open(ctx, node.Options{
		DataDir: filepath.Join(disk.Path(), "data"), HTTPAddr: anyPort, PeerAddr: anyPort, GossipAddr: anyPort, SmallStore: true,
		Now: func() time.Time { return time.Now().Add(time.Duration(passed.Load())) },
	})
	must(t, err)
	defer func() { must(t, n.Close(ctx)) }()
	c, err := client.New(n.HTTPAddr(), client.Options{MaxRetries: -1, Timeout: time.Minute})
	must(t, err)
	reserve := func(ctx context.Context) error {
		_, err := c.Holds.Create(ctx, "customer", client.HoldRequest{Tokens: new(int64(1))})
		return err
	}
	var sent, billed uint64
	report := func(count int) error {
		events := make([]client.UsageEvent, count)
		for i := range events {
			sent++
			events[i] = client.UsageEvent{EventID: fmt.Sprint(sent), Agent: "customer", Model: "m", Usage: rating.Usage{InputTokens: 1}}
		}
		_, err := c.Usage.RecordAll(ctx, events)
		if err == nil {
			billed += uint64(count)
		}
		return err
	}
	must(t, cluster.Until(ctx, reserve))

	// A compaction alone frees some space. The disk is full for good if it stays so for three checks.
	stored := time.Now()
	must(t, cluster.Until(ctx, func(context.Context) error {
		if report(1) == nil {
			for report(1000) == nil {
				stored = time.Now()
			}
			passed.Add(int64(2 * time.Minute)) // ends the pause between compactions
		}
		if time.Since(stored) < 15*time.Second {
			return errors.New("the disk may have room")
		}
		return nil
	}))
	if err := reserve(ctx); !errors.Is(err, client.ErrUnavailable) {
		t.Fatalf("a reservation on the full disk ends with %v", err)
	}

	passed.Add(int64(49 * time.Hour))
	must(t, cluster.Until(ctx, func(ctx context.Context) error {
		left, err := storage.FreeBytes(disk.Path())
		if err = errors.Join(err, report(10), reserve(ctx)); err != nil {
			return fmt.Errorf("%d MiB are free: %w", left>>20, err)
		}
		return nil
	}))
	bill, err := c.Usage.Statement(ctx, "customer", client.StatementOptions{From: time.Now().AddDate(0, 0, -1), GroupBy: "model"})
	must(t, err)
	if got := bill.Items[0].InputTokens; got < billed || got > sent {
		t.Errorf("the bill has %d calls; %d were sent, and %d confirmed", got, sent, billed)
	}
}
