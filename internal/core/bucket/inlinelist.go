package bucket

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// InlineLimits returns the limits that the callers of an agent have sent with their requests, at any node.
func (t *Table) InlineLimits(tenant, agent string) (limits []ratelimit.Limit, err error) {
	keys, err := t.bucketsOf(tenant, agent)
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		k, err := crdt.ParseBucketKey(key)
		if err != nil {
			return nil, err
		}
		// This skips the agent's own bucket, and a kind of limit that only a later release knows.
		if limit, err := ratelimit.ParseInline(k.Inline); err == nil {
			limits = append(limits, limit)
		}
	}
	return limits, nil
}
