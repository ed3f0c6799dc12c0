package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/directory"
	"github.com/openclaw/clawd/ratelimit"
)

// This file finds the limits in requests that a change switches off. A policy with the mode "policy"
// replaces them, so a customer who gets such a plan loses the limit of 3 exports an hour that a program sends.
//
// An independent limit has the same bucket as any other limit of its name. So the node cannot tell
// that it stays in force, and the text names that exception.

// beginsToReplace reports whether an agent loses the limits in its requests when it gets another policy.
func beginsToReplace(before, after *ratelimit.Compiled) bool {
	return before.InlineMode != ratelimit.InlinePolicy && after.InlineMode == ratelimit.InlinePolicy
}

// findReplacedLimits adds an effect if the draft switches off limits in the requests of active agents.
func (c *comparison) findReplacedLimits(ctx context.Context, active []*directory.Active) error {
	replaced := make(map[string]bool)
	var agents []string
	for _, a := range active {
		if err := ctx.Err(); err != nil {
			return err
		}
		before, _ := c.before.Lookup(a.Agent)
		after, _ := c.after.Lookup(a.Agent)
		if !beginsToReplace(before, after) {
			continue
		}
		limits, err := c.limitsInRequests(c.Tenant, a.Agent)
		if err != nil {
			return err
		}
		for _, limit := range limits {
			replaced[limit] = true
		}
		if len(limits) > 0 {
			agents = append(agents, a.Agent)
		}
	}
	if len(agents) == 0 {
		return nil
	}
	who := agents[0]
	if len(agents) > 1 {
		who = fmt.Sprintf("%d active agents, such as %s", len(agents), agents[0])
	}
	policy, _ := c.after.Lookup(agents[0])
	e := wire.Effect{Kind: wire.EffectReplacesInline, Owner: policy.Policy.Name, Lifts: true}
	c.add(e, "%s", wire.ReplacedLimitsText(who, slices.Sorted(maps.Keys(replaced))))
	return nil
}

// limitsInRequests returns the limits that the callers of an agent have sent, in words.
func (s *Admin) limitsInRequests(tenant, agent string) ([]string, error) {
	limits, err := s.replica.Buckets.InlineLimits(tenant, agent)
	texts := make([]string, len(limits))
	for i, limit := range limits {
		texts[i] = fmt.Sprintf("%d per %s", limit.Capacity/ratelimit.Token, intervalText(limit.TimeToFill()))
		if limit.Name != "" {
			texts[i] = fmt.Sprintf("%q (%s)", limit.Name, texts[i])
		}
	}
	slices.Sort(texts)
	return slices.Compact(texts), err
}
