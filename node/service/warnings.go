package service

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/node/keyvalue"
	"github.com/openclaw/clawd/node/telemetry"
	"github.com/openclaw/clawd/node/webhook"
	"github.com/openclaw/clawd/ratelimit"
)

const (
	// warningAgain is how soon a limit that refills may repeat a warning. A budget warns once a period.
	warningAgain = time.Minute
	// warningLife is the minimum time for which a warning about a limit that refills is stored. One about a budget is stored until
	// the period ends.
	warningLife = time.Hour
)

// warn reports the limits that have reached a fraction of their warn_at, as this call is the first to notice.
func (s *Service) warn(q *ratelimit.Request, d *ratelimit.Decision) {
	for i := range d.Limits {
		if l := &d.Limits[i]; l.Crossed {
			s.Telemetry.LimitEvents.WithLabelValues(telemetry.LimitWarning).Inc()
			s.Logger.Warn("limit nearly used up", "tenant", q.Tenant, "agent", q.Agent, "limit", l.Rule.Label,
				"consumed", l.Warned.String(), "remaining", l.Rule.Unit.Quantity(l.Remaining).String())
			s.storeWarning(q, l)
		}
	}
}

// storeWarning stores a warning under a key of the tenant. So it reaches the change streams of all nodes, and clients that resume a
// stream later. Each bucket of a limit has one such key. A warning that another node has stored is not repeated.
func (s *Service) storeWarning(q *ratelimit.Request, l *ratelimit.LimitState) {
	now := s.Now()
	w := warningOf(q, l, now.Wall, s.Name())
	w.Limit.ExhaustedAt = s.exhaustedAt(q, l)
	value, err := json.Marshal(w)
	if err != nil {
		s.Logger.Error("cannot encode a warning", "error", err)
		return
	}
	ttl := max(l.Reset, warningLife)
	if l.Rule.Budget != nil {
		ttl = max(l.Reset, time.Second)
	}
	reset := s.replica.Buckets.LastReset(q.Tenant, q.Agent, l.Rule)
	_, _, _, err = s.replica.KV.Put(now, q.Tenant, warningKey(q, l.Rule), keyvalue.Write{
		Value: value, ContentType: wire.ContentTypeJSON, TTL: ttl,
		Cond: func(have keyvalue.Entry, found bool) error { return checkNew(&w, &have, found, now.Wall, reset) },
	})
	if errors.Is(err, errKnownWarning) {
		return
	}
	if err != nil {
		s.Logger.Warn("cannot store a warning; change streams will not report it", "limit", l.Rule.Label, "agent", q.Agent, "error", err)
	}
	s.Notify(warningEvent(q, l.Rule, &w, reset))
}

// warningEvent is a warning for the webhook. Nodes that notice the same warning give it the same key.
func warningEvent(q *ratelimit.Request, rule *ratelimit.Rule, w *wire.LimitWarning, reset int64) webhook.Event {
	period := cmp.Or(int64(w.ResetsAt), int64(w.At)/warningAgain.Milliseconds())
	return webhook.Event{
		Key:  fmt.Sprintf("%q %s %d %d %d", warningKey(q, rule), w.Limit.Warned, rule.Size, period, reset),
		Type: "limit.warning", Timestamp: time.UnixMilli(int64(w.At)).UTC(), Tenant: q.Tenant,
		Text: fmt.Sprintf("Agent %q: %s", q.Agent, leftText(&w.Limit)), Data: w,
	}
}

var errKnownWarning = errors.New("the warning is stored already")

// checkNew refuses a warning that another node, or this one before a restart, has stored. A stored warning is outdated if the limit
// had another size, or was reset since.
func checkNew(w *wire.LimitWarning, have *keyvalue.Entry, found bool, wall, reset int64) error {
	var before wire.LimitWarning
	if !found || have.Counter || json.Unmarshal(have.Value, &before) != nil {
		return nil
	}
	same := before.Limit.Warned >= w.Limit.Warned && before.ResetsAt == w.ResetsAt && before.Limit.Limit == w.Limit.Limit &&
		int64(before.At) >= reset
	if w.ResetsAt == 0 {
		same = same && wall-int64(before.At) < warningAgain.Milliseconds()
	}
	if same {
		return errKnownWarning
	}
	return nil
}

// warningKey is the key of the warnings of one bucket of a limit.
func warningKey(q *ratelimit.Request, rule *ratelimit.Rule) string {
	key := wire.WarningPrefix + rule.Policy + "/" + rule.Name
	switch rule.Scope {
	case ratelimit.ScopeAgent:
		key += "/" + q.Agent
	case ratelimit.ScopeSession:
		key += "/" + q.Agent + "/" + q.Session
	}
	return key
}

func warningOf(q *ratelimit.Request, s *ratelimit.LimitState, wall int64, node string) wire.LimitWarning {
	w := wire.LimitWarning{Agent: q.Agent, At: wire.Time(wall), Node: node, Limit: api.LimitStates([]ratelimit.LimitState{*s})[0]}
	if s.Rule.Scope == ratelimit.ScopeSession {
		w.Session = q.Session
	}
	if s.Rule.Budget != nil {
		w.ResetsAt = wire.Time(s.Rule.Budget.Period(wall).End)
	}
	return w
}
