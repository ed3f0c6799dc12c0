package service

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/rating"
)

func TestTheResultsOfABatchReplaceItsEstimate(t *testing.T) {
	t.Parallel()
	const cent = rating.Unit / 100
	used := rating.Usage{OutputTokens: 4000, Requests: 2, Classes: rating.Classes{ServiceTier: "batch"}}
	for name, test := range map[string]struct {
		usage rating.Usage
		runs  *[]rating.Run
		cost  rating.Nano
	}{
		"all failed":    {},
		"one model":     {used, nil, cent},
		"another model": {used, &[]rating.Run{{Model: "claude-opus-4-7", Usage: used}}, 5 * cent},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, ctx := newCapped(t, strictBudget("5", assume)), t.Context()
			call := client.ModelCall{Provider: "anthropic", Model: "claude-haiku-4-5", ServiceTier: "batch", MaxOutputTokens: 40_000}
			d := c.hold(client.HoldRequest{Call: &call})
			b := client.MessageBatch{Reservation: d.ID, Agent: d.Agent, Provider: call.Provider, Usage: client.HoldUsage{Model: call.Model, Usage: used}}
			b.Usage.OutputTokens = 40_000
			refused := func(id string, b client.MessageBatch) {
				if _, err := c.cl.Usage.PutMessageBatch(ctx, id, &b); !errors.Is(err, client.ErrConflict) {
					t.Errorf("%s: got %v, want a conflict", id, err)
				}
			}
			estimate := client.Settlement{Usage: &b.Usage, Provider: b.Provider, Estimated: true}
			refused("other-agent", client.MessageBatch{Reservation: d.ID, Agent: "other", Usage: b.Usage})
			must(c.cl.Usage.PutMessageBatch(ctx, "b", &b))
			refused("second", b)
			must(c.cl.Holds.SettleWith(ctx, d.ID, estimate))
			<-time.After(20 * 24 * time.Hour)

			b.Ended = true
			b.Usage.Usage = test.usage
			b.Tools.Runs = test.runs
			must(c.cl.Usage.PutMessageBatch(ctx, "b", &b))
			b.Usage.OutputTokens = 1
			b.Tools.Runs = nil
			must(c.cl.Usage.PutMessageBatch(ctx, "b", &b))
			bill := must(c.cl.Usage.Statement(ctx, d.Agent, client.StatementOptions{}))
			next := c.hold(client.HoldRequest{Call: &call})
			spent := rating.Nano(d.Limits[len(d.Limits)-1].Remaining - next.Limits[len(d.Limits)-1].Remaining)
			if bill.Total != test.cost || spent != test.cost {
				t.Errorf("%s: billed %v and spent %v, want %v", name, bill.Total, spent, test.cost)
			}

			must(c.cl.Holds.SettleWith(ctx, next.ID, estimate))
			b.Reservation = next.ID
			refused("settled", b)
		})
	}
}

func TestAnUnknownBatchIsNamedByItsID(t *testing.T) {
	_, err := newRestUser(t).service.MessageBatch(t.Context(), "default", "b")
	if !errors.Is(err, api.ErrNotFound) || !strings.HasSuffix(err.Error(), `the batch "b"`) {
		t.Error(err)
	}
}
