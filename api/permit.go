package api

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// The functions of this file decide what an admitted caller may touch. Every interface calls them, and none checks a scope in another
// way. A nil caller is that of a server without a gate.

var (
	errOwnLimit = fmt.Errorf("%w: role agent may not send its own limit: omit it, so that the stored policy applies", ErrForbidden)
	errRefund   = fmt.Errorf("%w: role agent may not refund: open a hold, and settle it with what was used", ErrForbidden)
	errHoldOwn  = fmt.Errorf("%w: a sidecar has opened this hold, and settles it when its call ends", ErrForbidden)
	errSidecar  = fmt.Errorf("%w: role agent cannot settle the holds of a sidecar: give the sidecar a key of role consumer", ErrForbidden)
	errHold     = fmt.Errorf("%w: the hold belongs to an agent outside the scope of this API key", ErrForbidden)
	errEventID  = fmt.Errorf("%w: event_id is the ID of a hold: omit it in a settlement, or choose another one", ErrForbidden)
	errReserved = fmt.Errorf("%w: only nodes write keys that begin with %s: choose another name", ErrForbidden, access.ReservedPrefix)
	errUnscoped = fmt.Errorf("%w: this is about the whole tenant, and needs an API key without a scope", ErrForbidden)
)

// PermitAgent returns an error unless the scope of the caller includes an agent.
func PermitAgent(c *access.Caller, agent string) error {
	if c.ReachesAgent(agent) {
		return nil
	}
	return outsideAgents(c, agent)
}

// permitPattern is PermitAgent for all agents that a glob matches.
func permitPattern(c *access.Caller, pattern string) error {
	if c.ReachesPattern(pattern) {
		return nil
	}
	return outsideAgents(c, pattern)
}

func outsideAgents(c *access.Caller, agent string) error {
	return fmt.Errorf("%w: agent %.128q is outside the scope of this API key, which has the agents %q", ErrForbidden, agent,
		c.Scope().Patterns())
}

// PermitOwnLimit returns an error unless the caller may send a limit with a request.
func PermitOwnLimit(c *access.Caller) error { return permitRight(c, access.Adjust, errOwnLimit) }

// permitLimitOf is PermitOwnLimit for a request that may have no limit.
func permitLimitOf(c *access.Caller, q *ratelimit.Request) error {
	if q.Inline.Capacity == 0 {
		return nil
	}
	return PermitOwnLimit(c)
}

// PermitRefund returns an error unless the caller may give tokens back.
func PermitRefund(c *access.Caller) error {
	return cmp.Or(permitRight(c, access.Adjust, errRefund), PermitChange(c))
}

func permitRight(c *access.Caller, needs access.Right, refusal error) error {
	if c == nil || c.May(needs) {
		return nil
	}
	return refusal
}

// PermitHold returns an error unless the caller may settle or cancel a hold of an agent.
func PermitHold(c *access.Caller, agent string, opener access.Opener) error {
	if !c.ReachesAgent(agent) {
		return errHold
	}
	return permitRight(c, opener.Needs(), errHoldOwn)
}

// permitOpening returns an error unless the caller may open a hold. One that it could not settle would never be billed.
func permitOpening(c *access.Caller, q *hold.Request) error {
	var unsettled error
	if q.Marks&hold.ByStandalone != 0 {
		unsettled = permitRight(c, access.ByStream.Needs(), errSidecar)
	}
	return cmp.Or(PermitAgent(c, q.Agent), permitLimitOf(c, &q.Request), unsettled)
}

// permitEvents returns an error unless the caller may report all events.
func (u usage) permitEvents(c *access.Caller, events []rating.Event) error {
	for i := range events {
		if err := permitReport(c, int64(events[i].OccurredAt), u.now); err != nil {
			return err
		}
		if err := cmp.Or(PermitAgent(c, events[i].Agent), permitEventID(c, events[i].EventID), permitCost(c, u.Billing, events[i].Cost)); err != nil {
			return err
		}
	}
	return nil
}

// permitEventID keeps a caller from voiding the bill of a hold that it may not end. The usage of a hold is billed under its ID, and only
// the first event with an ID counts. The hold need not exist yet, since IDs can be predicted.
func permitEventID(c *access.Caller, text string) error {
	const year2020, year2100 = 1_577_836_800_000, 4_102_444_800_000 // unix ms; other texts only resemble an ID
	text, _, _ = strings.Cut(text, "#")                             // A node derives such IDs from the ID of a hold.
	id, err := hold.ParseID(text)
	if err != nil || id.Opened() < year2020 || id.Opened() > year2100 {
		return nil
	}
	return cmp.Or(permitRight(c, access.Adjust, errEventID), permitRight(c, openerOf(id).Needs(), errEventID))
}

// PermitEnd is PermitHold for the ID of a hold, which it looks up if the caller has a scope.
func PermitEnd(ctx context.Context, backend Holds, c *access.Caller, id string) error {
	return permitEnd(c, id, func() (wire.Hold, error) { return backend.GetHold(ctx, tenantName(c), id) })
}

// KeyUse is what a request does with a key of the store.
type KeyUse uint8

// The uses.
const (
	Reading KeyUse = iota
	Writing
	Deleting
)

// PermitKey returns an error unless the caller may use a key of the store. Administrators may delete reserved keys, which
// earlier versions let callers write.
func PermitKey(c *access.Caller, key string, use KeyUse) error {
	switch {
	case !c.ReachesKey(key):
		return outsideStore(c)
	case use != Reading && c.SuspendedAt() != 0:
		return errSuspended
	case use == Reading || !strings.HasPrefix(key, access.ReservedPrefix):
		return nil
	case use == Deleting:
		return permitRight(c, access.Manage, errReserved)
	}
	return errReserved
}

// PermitPrefixDeletion returns an error unless the caller may delete every key with a prefix.
func PermitPrefixDeletion(c *access.Caller, prefix string) error {
	if err := PermitKey(c, prefix, Deleting); err != nil || !strings.HasPrefix(access.ReservedPrefix, prefix) {
		return err
	}
	return permitRight(c, access.Manage, fmt.Errorf("%w: the prefix includes the keys under %s, which belong to the nodes: use a longer one",
		ErrForbidden, access.ReservedPrefix))
}

// PermitPrefix returns the prefix with which to list or watch the store for a caller that has asked for one.
func PermitPrefix(c *access.Caller, asked string) (prefix string, err error) {
	prefix, ok := c.KeyPrefix(asked)
	if !ok {
		return "", outsideStore(c)
	}
	return prefix, nil
}

func outsideStore(c *access.Caller) error {
	if prefix := c.Scope().KVPrefix; prefix != "" {
		return fmt.Errorf("%w: the scope of this API key has only the keys of the store that begin with %q", ErrForbidden, prefix)
	}
	return fmt.Errorf("%w: the scope of this API key does not include the store: create one with --kv-prefix", ErrForbidden)
}

// permitCost checks the cost that a caller reports.
func permitCost(c *access.Caller, billing Billing, cost rating.Cost) error {
	if !c.Scoped() || cost.Currency == "" {
		return nil
	}
	return billing.MayChooseCurrency(c.TenantName(), cost.Currency)
}
