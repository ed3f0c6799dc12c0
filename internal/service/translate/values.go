package translate

import (
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
)

// Time is a wall clock's ms in RFC 3339.
func Time(wall int64) string {
	return time.UnixMilli(wall).UTC().Format("2006-01-02T15:04:05.000Z07:00")
}

// Owner returns who pays under a rule: the agent, or the policy of its group.
func Owner(agent string, rule *ratelimit.Rule) string {
	if rule.Scope == ratelimit.ScopeGroup {
		return rule.Policy
	}
	return agent
}

// Period is the period of a budget in responses, and "" for any other limit.
func Period(rule *ratelimit.Rule) string {
	switch {
	case rule.Budget == nil:
		return ""
	case rule.Prepaid():
		return wire.PeriodNone
	case rule.PerRun():
		return wire.PeriodRun
	}
	return string(rule.Budget.Every())
}

// Source shows an assigned policy as a matching one, because released programs know only four sources.
func Source(source string) string {
	if source == ratelimit.SourceAssigned {
		return ratelimit.SourceMatch
	}
	return source
}

// Condition adapts a condition of the API to the current write. writer returns the node that made it.
func Condition(c api.Condition, writer func() (crdt.NodeID, error)) replica.Cond {
	if c.Match == nil && c.NoneMatch == nil {
		return nil
	}
	return func(have crdt.HLC, found bool) error {
		by, err := writer()
		if err != nil {
			return err
		}
		return c.Check(found, Revision(have, by))
	}
}

// Revision returns the version of a register for the API. It contains the writer, because two nodes may write with the same
// version, and different contents need different entity tags.
func Revision(v crdt.HLC, writer crdt.NodeID) string { return v.String() + "-" + writer.String() }

// Once returns the idempotency key of a call as the replica takes it.
func Once(o *api.Once) *replica.Once {
	once, known := o.State.(*replica.Once)
	if !known {
		once = &replica.Once{Tenant: o.Tenant, Key: o.Key, Digest: o.Digest, ForRetries: o.ForRetries}
		o.State = once // All steps of the call share its lookup.
	}
	return once
}
