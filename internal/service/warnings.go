package service

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/internal/service/webhook"
	"github.com/openclaw/clawd/ratelimit"
)

const (
	// warningAgain is how soon a limit that refills may repeat a warning. A budget warns once a period.
	warningAgain = time.Minute
	// warningLife is the minimum time for which a warning about a limit that refills is stored. One about a budget is stored until
	// the period ends.
	warningLife = time.Hour
)

// balanceWarningLife is the time for which a warning about a prepaid balance is stored.
const balanceWarningLife = 30 * 24 * time.Hour

// notice is a kind of event about a limit.
type notice struct {
	event, prefix string
	text          func(*wire.LimitWarning) string
}

var (
	warningNotice = notice{"limit.warning", wire.WarningPrefix, warningText}
	denialNotice  = notice{"limit.denied", wire.DenialPrefix, firstDenialText}
)

// ReportDueWarnings reports the budgets that have reached a fraction of their warn_at without a call at this node. Call it about once a
// second.
func (s *Service) ReportDueWarnings() {
	due, err := s.replica.Buckets.DueWarnings(s.Now())
	if err != nil {
		s.Logger.Warn("cannot check the warnings of a budget; its next call will", "error", err)
	}
	for i := range due {
		s.report(&due[i].Request, &due[i].State)
	}
}

// report logs and publishes what is new about a limit.
func (s *Service) report(q *ratelimit.Request, l *ratelimit.LimitState) {
	left := func() string { return l.Rule.Unit.Text(l.Remaining, l.Currency) }
	if l.Crossed {
		s.Telemetry.LimitEvents.WithLabelValues(telemetry.LimitWarning).Inc()
		s.Logger.Warn("limit nearly used up", "tenant", q.Tenant, "agent", q.Agent, "limit", l.Rule.Label,
			"consumed", l.Warned.String(), "remaining", left())
		s.announce(&warningNotice, q, l)
	}
	if l.FirstDenial {
		s.announce(&denialNotice, q, l)
	}
}

// announce sends an event to the webhook, and stores it under a key of the tenant. So it reaches the change streams of all nodes, and
// clients that resume a stream later. Each bucket of a limit has one such key. An event that another node has stored is not repeated.
func (s *Service) announce(n *notice, q *ratelimit.Request, l *ratelimit.LimitState) {
	s.Statements.CorrectForecast(q, l)
	w := warningOf(q, l, s.Now().Wall, s.Name())
	key, reset := n.prefix+bucketName(q, l.Rule), s.replica.Buckets.Epochs.LastReset(q.Tenant, q.Agent, l.Rule)
	fraction := w.Limit.Warned
	if n == &denialNotice {
		fraction = 0
	}
	err := s.storeWarning(q.Tenant, key, &w, l, func(before *wire.LimitWarning) bool {
		return before.Limit.Warned >= fraction && int64(before.At) >= reset && isRepetition(&w, before)
	})
	if errors.Is(err, errKnownWarning) {
		return
	}
	if err != nil {
		s.Logger.Warn("cannot store a warning; change streams will not report it", "limit", l.Rule.Label, "agent", q.Agent, "error", err)
	}
	period := int64(w.ResetsAt)
	if l.Rule.Budget == nil {
		period = int64(w.At) / warningAgain.Milliseconds()
	}
	s.Notify(webhook.Event{ // nodes that notice the same event give it the same key
		Key:  fmt.Sprintf("%q %s %d %d %d", key, fraction, l.Rule.Size+l.ToppedUp, period, reset),
		Type: n.event, Timestamp: time.UnixMilli(int64(w.At)).UTC(), Tenant: q.Tenant, Text: n.text(&w), Data: &w,
	})
}

// storeWarning returns errKnownWarning if the key has a warning that is the same.
func (s *Service) storeWarning(
	tenant, key string, w *wire.LimitWarning, l *ratelimit.LimitState, same func(*wire.LimitWarning) bool,
) error {
	value, err := json.Marshal(w)
	if err != nil {
		return err
	}
	ttl := max(l.Reset, warningLife)
	if l.Rule.Prepaid() {
		ttl = balanceWarningLife
	} else if l.Rule.PerRun() {
		ttl = runWarningLife
	} else if l.Rule.Budget != nil {
		ttl = max(l.Reset, time.Second)
	}
	_, _, _, err = s.replica.KV.Put(s.Now(), tenant, key, keyvalue.Write{
		Value: value, ContentType: wire.ContentTypeJSON, TTL: ttl,
		Cond: func(have keyvalue.Entry, found bool) error {
			var before wire.LimitWarning
			if found && !have.Counter && json.Unmarshal(have.Value, &before) == nil && same(&before) {
				return errKnownWarning
			}
			return nil
		},
	})
	return err
}

// runWarningLife is the longest time for which the spending of a run counts.
const runWarningLife = 48 * time.Hour

var errKnownWarning = errors.New("the warning is stored already")

// isRepetition reports whether a stored warning is about the same period and size of its limit.
func isRepetition(w, before *wire.LimitWarning) bool {
	if before.ResetsAt != w.ResetsAt || before.Limit.Limit != w.Limit.Limit || before.Limit.ToppedUp != w.Limit.ToppedUp {
		return false
	}
	return w.Limit.Period != "" || int64(w.At-before.At) < warningAgain.Milliseconds()
}

// bucketName names one bucket of a limit in the keys of its events.
func bucketName(q *ratelimit.Request, rule *ratelimit.Rule) string {
	key := rule.Policy + "/" + rule.Name
	switch rule.Scope {
	case ratelimit.ScopeAgent:
		key += "/" + q.Agent
	case ratelimit.ScopeSession:
		key += "/" + q.Agent + "/" + q.Session
	}
	return key
}

func warningOf(q *ratelimit.Request, s *ratelimit.LimitState, wall int64, node string) wire.LimitWarning {
	w := wire.LimitWarning{Agent: q.Agent, At: wire.Time(wall), Node: node, Limit: translate.LimitState(s)}
	if s.Rule.Scope == ratelimit.ScopeSession {
		w.Session = q.Session
	}
	if s.Rule.Renews() {
		w.ResetsAt = wire.Time(s.Rule.Budget.Period(wall).End)
	}
	return w
}

func warningText(w *wire.LimitWarning) string {
	l := &w.Limit
	return fmt.Sprintf("%s has used %s of limit %q and has %s left.%s%s", spenderText(w), percentText(l.Warned), labelOf(l), l.LeftText(),
		renewalText(l), forecastText(l.ExhaustedAt, l.Period))
}

func firstDenialText(w *wire.LimitWarning) string {
	l := &w.Limit
	return fmt.Sprintf("%s was denied a call, because limit %q has %s left.%s", spenderText(w), labelOf(l), l.LeftText(), renewalText(l))
}

func spenderText(w *wire.LimitWarning) string {
	if w.Limit.Scope == ratelimit.ScopeGroup {
		return fmt.Sprintf("Team %q", w.Limit.Policy)
	}
	return fmt.Sprintf("Agent %q", w.Agent)
}
