// Package denial has one row for each cause of a denial, from which responses, explanations and
// metrics take what they say about that cause.
package denial

import (
	"slices"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// Row describes a cause.
type Row struct {
	// Name appears in explanations and metrics.
	Name string
	// Wire is the coarser cause in the response to a hold. Released clients know no others.
	Wire wire.Cause
	// Replayable states that the agent's limits alone tell whether the same call would pass now.
	Replayable bool
}

// Rows is indexed by the cause.
var Rows = [...]Row{
	ratelimit.CauseRate:      {"rate", wire.CauseRate, true},
	ratelimit.CauseBudget:    {"budget", wire.CauseBudget, true},
	ratelimit.CauseHolds:     {"holds", wire.CauseHolds, true},
	ratelimit.CauseRights:    {"rights", wire.CauseRights, true},
	ratelimit.CauseTooLarge:  {"too_large", wire.CauseTooLarge, true},
	ratelimit.CausePool:      {"pool", wire.CauseRate, true},
	ratelimit.CauseQueue:     {"queue", wire.CauseRate, false},
	ratelimit.CauseMaxHolds:  {"max_holds", wire.CauseRate, false},
	ratelimit.CauseMaxMoney:  {"max_money", wire.CauseBudget, false},
	ratelimit.CauseStopped:   {"stopped", wire.CauseStopped, true},
	ratelimit.CauseModel:     {"model", "", false}, // the response is an error
	ratelimit.CauseUnpriced:  {"unpriced", wire.CauseUnpriced, false},
	ratelimit.CauseUnbounded: {"unbounded", wire.CauseUnbounded, false},
	ratelimit.CauseUncovered: {"uncovered", wire.CauseUncovered, false},

	// The response to these is an error, too.
	ratelimit.CauseMaxSessions: {"max_sessions", "", false},
	ratelimit.CauseMaxInline:   {"max_inline", "", false},
	ratelimit.CauseQuota:       {"quota", "", false},
}

// Named returns the cause with a name, or NoCause. Each wire.Cause is such a name.
func Named(name wire.Cause) ratelimit.Cause {
	at := slices.IndexFunc(Rows[:], func(r Row) bool { return r.Name == string(name) })
	return ratelimit.Cause(max(at, 0))
}
