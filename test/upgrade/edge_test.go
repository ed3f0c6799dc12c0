//go:build upgrade

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/openclaw/clawd/test/cluster"
)

func TestAnEdgeNodeWaitsForTheFirstUpgradedNode(t *testing.T) {
	before, now := binaries(t, secondRelease)
	f := cluster.New(now, t.TempDir())
	t.Cleanup(func() { end(t, f) })
	old, err := f.Add("old")
	must(t, err)
	old.SetBinary(before)
	must(t, old.Start(within(t)))
	edge, err := f.Add("edge", "--role", "edge")
	must(t, err)
	must(t, edge.Launch())
	must(t, cluster.Until(within(t), func(context.Context) error {
		if !strings.Contains(edge.Log(), "upgrade the full nodes first") {
			return errors.New("the edge node does not say why it is not ready")
		}
		return nil
	}))

	upgraded, err := f.Add("upgraded")
	must(t, err)
	must(t, upgraded.Start(within(t)))
	must(t, edge.WaitReady(within(t)))
	_, err = edge.Client.Agents.Consume(t.Context(), "bot", 5)
	must(t, err)
	must(t, cluster.Until(within(t), func(ctx context.Context) error {
		n, err := old.Consumed(ctx, "bot")
		if err == nil && n != 5 {
			err = fmt.Errorf("the old node has %d of 5 tokens", n)
		}
		return err
	}))
}
