package node

import (
	"context"
	"testing"

	"github.com/openclaw/clawd/test/virtual"
)

// A node reports its responses per second, and its peers.
func TestPulsesShowWhatTheNodeDoes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, peered(t, "a"))
		b := open(t, peered(t, "b", a))
		waitReady(t, a, b)
		meet(t, a, b)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		var admitted float64
		timed := 0 // samples with a duration: it may be noted a moment after the call is counted
		for seq := uint64(0); admitted < 7; {
			consume(t, a, "agent:1", 1)
			_, list, next := a.public().Pulses(ctx, seq, false)
			for i := range list {
				seq = list[i].Seq
				admitted += list[i].Limiter.AllowedTokens
				if p99 := list[i].Limiter.P99MS; p99 != nil {
					timed++
					if *p99 <= 0 {
						t.Errorf("calls that took no time: %+v", list[i].Limiter)
					}
				}
				if list[i].PeersAlive > 1 || list[i].AtMS == 0 {
					t.Errorf("sample %+v", list[i])
				}
			}
			select {
			case <-next:
			case <-ctx.Done():
				t.Fatalf("only %v tokens were seen", admitted)
			}
		}
		if timed == 0 {
			t.Error("calls without a duration")
		}
	})
}

// One node shows the activity of all nodes, from the first request on.
func TestOneNodeShowsWhatAllOfThemAnswer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, peered(t, "a"))
		b := open(t, peered(t, "b", a))
		waitReady(t, a, b)
		meet(t, a, b)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		var elsewhere float64
		for seq := uint64(0); elsewhere < 5; {
			consume(t, b, "agent:1", 1)
			_, list, next := a.public().Pulses(ctx, seq, true)
			for i := range list {
				seq = list[i].Seq
				if c := list[i].Cluster; c != nil && c.Heard == 2 {
					elsewhere += c.AllowedTokens - list[i].Limiter.AllowedTokens
				}
			}
			select {
			case <-next:
			case <-ctx.Done():
				t.Fatalf("only %v tokens of the other node were seen", elsewhere)
			}
		}
		if _, list, _ := a.public().Pulses(ctx, 0, false); list[0].Cluster != nil {
			t.Error("who may not see the cluster got sums")
		}
	})
}
