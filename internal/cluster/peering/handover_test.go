package peering

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/platform/task"
)

// A leaving node waits for all live members. It waits for a failed member only if no live member has the data.
func TestMembersThatALeavingNodeWaitsFor(t *testing.T) {
	const slow, silent, refusing = "slow", "silent", "refusing"
	alive := func(name string) membership.Member { return membership.Member{Name: name, Presence: membership.Alive} }
	failed := func(name string) membership.Member { return membership.Member{Name: name, Presence: membership.Failed} }
	for _, c := range []struct {
		name   string
		Peers  []membership.Member
		have   int
		missed []string
		took   time.Duration
	}{
		{"all live", []membership.Member{alive("a"), alive(slow)}, 2, nil, time.Second},
		{"one has failed", []membership.Member{alive("a"), failed(silent)}, 1, []string{silent}, 0},
		{"one has failed, another is slow", []membership.Member{alive(slow), failed(silent)}, 1, []string{silent}, time.Second},
		{"a failed one is back, and the first", []membership.Member{alive(slow), failed("a")}, 2, nil, time.Second},
		{"all have failed, one comes back", []membership.Member{failed(silent), failed(slow)}, 1, []string{silent}, time.Second},
		{"one lives and cannot take it", []membership.Member{alive(refusing), failed(slow)}, 1, []string{refusing}, time.Second},
		{"one lives and says nothing", []membership.Member{alive(silent), alive("a")}, 1, []string{silent}, time.Minute},
		{"nobody", []membership.Member{failed(silent), alive(refusing)}, 0, []string{refusing, silent}, time.Minute},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				var missed []string
				began := time.Now()
				have := receivers(ctx, c.Peers, func(ctx context.Context, m membership.Member) error {
					switch m.Name {
					case slow:
						task.Sleep(ctx, time.Second)
						return ctx.Err()
					case silent:
						<-ctx.Done()
						return ctx.Err()
					case refusing:
						return errors.New("no")
					}
					return nil
				}, func(m membership.Member, _ error) { missed = append(missed, m.Name) })
				slices.Sort(missed)
				if took := time.Since(began); have != c.have || !slices.Equal(missed, c.missed) || took != c.took {
					t.Errorf("%d have it, %v missed it, after %v; want %d, %v, %v", have, missed, took, c.have, c.missed, c.took)
				}
			})
		})
	}
}
