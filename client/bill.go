package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/caller/fallback"
)

// Bill bills finished work once, and takes it from the agent's limits, even if ctx has ended.
//
// If ctx belongs to a request for which Middleware has reserved the agent's tokens, the usage
// replaces those tokens and travels with the middleware's settlement. Any other usage counts as a
// request of its own. It is reported in the background, and Client.Close waits for it. A refusal goes
// to the default logger, and counts in Client.Unbilled.
func (u *Usage) Bill(ctx context.Context, agent string, usage HoldUsage) {
	agent = wire.FitAgent(agent)
	usage.Session = cmp.Or(usage.Session, RequestSession(ctx))
	slot, _ := ctx.Value(slotOf(agent)).(*requestSlot)
	if slot == nil || !slot.attach(&usage, RequestSession(ctx)) {
		u.billLater(agent, &usage)
	}
}

// billLater reports usage that has no hold.
func (u *Usage) billLater(agent string, usage *HoldUsage) {
	event := eventOf(agent, rand.Text(), usage)
	event.Consume = true
	period := fallback.Instant(time.Now())
	u.t.open.unbilled.Add(1)
	queued := u.t.background.add(func(ctx context.Context) error {
		_, err := u.Record(fallback.WithPeriod(ctx, period), event)
		if err == nil {
			u.t.open.unbilled.Add(-1)
		}
		return err
	})
	if !queued {
		slog.Error("clawd cannot bill usage: the client is closed, or too many reports wait", "agent", agent)
	}
}

// eventOf returns usage as an event, with the given ID unless the usage has its own.
func eventOf(agent, id string, u *HoldUsage) UsageEvent {
	return UsageEvent{
		EventID: cmp.Or(u.EventID, id), Agent: agent, Model: u.Model, Usage: u.Usage, OccurredAt: u.OccurredAt,
		Session: u.Session, Tag: u.Tag, Cost: u.Cost,
	}
}
