package standalone

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/caller/fallback"
	"github.com/openclaw/clawd/internal/platform/report"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/sidecar"
)

const (
	// maxWaiting is the maximum number of settlements that wait for a sender.
	maxWaiting = 10_000
	// senders is the number of settlements in progress. Each waits for the disk of a node.
	senders = 128
	// unknownModel bills a call without a model that took place without the nodes: only a usage event can
	// charge tokens afterwards, and it needs one.
	unknownModel = "unknown"
)

// settlement is the end of a call, which the nodes have to learn of.
type settlement struct {
	hold    sidecar.Hold
	used    sidecar.Used
	eventID string // if the nodes have no hold
	ended   time.Time
	// provider, host and free are those of a call that a node has priced.
	provider, host string
	free           bool
	first          *attempt // if a request has got the hold
	detached       bool     // a node has counted the usage without an open hold

	finished chan struct{} // the reporter closes it when it has delivered or dropped the settlement
}

// request returns the body that settles the hold.
func (s *settlement) request() *client.Settlement {
	tokens := s.used.Tokens()
	request := &client.Settlement{Tokens: &tokens}
	if s.used.Model != "" {
		request.Usage = &client.HoldUsage{Model: s.used.Model, Usage: s.used.Usage, Session: s.hold.Session, Tag: s.hold.Tag, Cost: s.used.Cost}
		request.Provider = s.provider
		request.Host = s.host
		request.Estimated = s.used.Estimated
		request.Tools = s.used.Tools
		request.Free = s.free
		request.AnswerModel = s.used.AnswerModel
	}
	return request
}

// asEvent returns the usage as an event, for a hold that another program has settled. The event has
// the ID of the hold, so the call is billed at most once.
func (s *settlement) asEvent() *settlement {
	event := &settlement{hold: s.hold, used: s.used, eventID: s.hold.ID, ended: s.ended}
	event.hold.ID = ""
	event.used.Model = cmp.Or(s.hold.Model, s.used.Model) // An event names no provider.
	return event
}

// reporter sends settlements, and repeats each until a node has accepted or rejected it.
type reporter struct {
	client   *client.Client
	stream   *stream
	orphans  *orphans
	log      *slog.Logger
	lines    report.SharedLogLimiter
	lost     prometheus.Counter
	lastLoss atomic.Pointer[error]

	queue   chan *settlement // for the senders of requests
	byAgent pendingByAgent   // in the queue or at a sender
	pending atomic.Int64     // those, and the settlements on the stream
	idle    chan struct{}    // signalled when pending reaches 0
}

func startReporter(o *Options, stream *stream, orphans *orphans, registry prometheus.Registerer, group *task.Group) *reporter {
	r := &reporter{
		client: o.Client, stream: stream, orphans: orphans, log: o.Logger, lost: sidecar.LostSettlements(registry),
		queue: make(chan *settlement, maxWaiting), idle: make(chan struct{}, 1),
	}
	registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "clawd_sidecar_settlements_waiting", Help: "Calls whose usage no node has accepted yet.",
	}, func() float64 { return float64(r.pending.Load()) }))
	for range senders {
		group.Go("settlements", r.run)
	}
	return r
}

func (r *reporter) add(s *settlement) {
	r.pending.Add(1)
	if s.first = r.orphans.take(s.hold.ID); s.hold.ID == "" || s.first != nil && s.first.lost {
		r.enqueue(s)
		return
	}
	r.stream.end(s, func(stored bool) {
		if stored {
			r.countFinished()
		} else {
			r.enqueue(s)
		}
	})
}

// enqueue has a settlement sent as a request.
func (r *reporter) enqueue(s *settlement) {
	r.byAgent.add(s)
	select {
	case r.queue <- s:
	default:
		r.finish(s, fmt.Errorf("%d settlements wait for clawd already", maxWaiting))
	}
}

func (r *reporter) run(ctx context.Context) error {
	for {
		select {
		case s := <-r.queue:
			r.finish(s, r.deliver(ctx, s))
		case <-ctx.Done():
			return nil
		}
	}
}

func (r *reporter) finish(s *settlement, err error) {
	if err != nil {
		r.lost.Inc()
		r.lastLoss.Store(new(err))
		r.lines.Log(r.log, slog.LevelError, time.Now(), "the sidecar cannot record the usage of a call", "agent", s.hold.Agent, "error", err)
	}
	r.byAgent.remove(s)
	r.countFinished()
}

func (r *reporter) countFinished() {
	if r.pending.Add(-1) == 0 {
		task.Signal(r.idle)
	}
}

// deliver has a settlement billed whole, or returns why it is not.
func (r *reporter) deliver(ctx context.Context, s *settlement) error {
	err := r.repeat(ctx, s)
	closed := errors.Is(err, client.ErrConflict)
	if s.first != nil && (s.first.lost || closed || s.detached) {
		defer r.orphans.add(s.first.opening, s.hold.ID)
	}
	switch {
	case s.hold.ID == "" || refusalOf(err) == nil:
		return err
	case !s.used.TookPlace():
		if isEnded := closed || errors.Is(err, client.ErrNotFound) || refusalOf(err).Status == http.StatusGone; isEnded {
			return nil
		}
		return err
	case closed && s.used.Tools == rating.ToolUse{}: // An event cannot state the fees of tools.
		if r.repeat(ctx, s.asEvent()) == nil {
			return nil
		}
	}
	if s.used.Model == "" {
		return err
	}
	s.used.Model = "" // Usage that cannot be billed must not keep the hold open.
	return report.JoinCauses(err, r.repeat(ctx, s))
}

func (r *reporter) repeat(ctx context.Context, s *settlement) error {
	for pause := firstPause; ; pause = nextPause(pause) {
		if err := r.send(ctx, s); !mayRepeat(ctx, err) {
			return err
		}
		task.Sleep(ctx, pause)
	}
}

func (r *reporter) send(ctx context.Context, s *settlement) (err error) {
	switch {
	case s.hold.ID == "":
		_, err = r.client.Usage.Record(fallback.WithPeriod(ctx, fallback.Instant(s.ended)), client.UsageEvent{
			EventID: s.eventID, Agent: s.hold.Agent, Model: cmp.Or(s.used.Model, unknownModel), Usage: s.used.Usage, Consume: true,
			Session: s.hold.Session, Tag: s.hold.Tag, Cost: s.used.Cost,
		})
	case !s.used.TookPlace():
		_, err = r.client.Holds.Cancel(ctx, s.hold.ID)
		if errors.Is(err, client.ErrUnavailable) { // A settlement needs no node that knows the hold.
			err = r.settle(ctx, s, &client.Settlement{Tokens: new(int64(0)), Amounts: &client.SettleAmounts{Money: new(client.Money(0))}})
		}
	default:
		err = r.settle(ctx, s, s.request())
	}
	return err
}

func (r *reporter) settle(ctx context.Context, s *settlement, request *client.Settlement) error {
	request.Agent = s.hold.Agent
	settled, err := r.client.Holds.SettleWith(ctx, s.hold.ID, *request)
	s.detached = settled.Detached
	return err
}

// drain waits until no settlement is pending, or until ctx ends.
func (r *reporter) drain(ctx context.Context) error {
	for r.pending.Load() > 0 {
		select {
		case <-r.idle:
		case <-ctx.Done():
			return fmt.Errorf("the usage of %d calls is lost, because no node has accepted it within drain-timeout", r.pending.Load())
		}
	}
	return nil
}
