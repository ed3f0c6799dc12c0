package bucket

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/policy"
	"github.com/openclaw/clawd/ratelimit"
)

// This file builds and inspects the keys of cells. The key of a bucket's cell has these parts, in
// this order: one byte for the kind, the tenant, a zero byte, the agent, a zero byte, the epoch,
// and the limit unless it is the agent's own bucket.
//
// The epoch identifies the agent's last deletion. The part up to the end of the agent's name is
// called the owner, and selects the shard. A group is all agents that share the limits of one
// policy, and its keys have the policy's name in place of an agent.

// ownerOf returns the owner in a key: all that precedes the second zero byte. All buckets of an
// agent share one shard, so that its inline buckets can be counted under one lock.
func ownerOf[K string | []byte](key K) K {
	names := 0
	for i := range len(key) {
		if key[i] == 0 {
			if names++; names == 2 {
				return key[:i]
			}
		}
	}
	return key
}

// ownerLen is the length of that part of the bucket key of q.
func ownerLen(q *ratelimit.Request) int { return 1 + len(q.Tenant) + 1 + len(q.Agent) }

// keySpace is the size of a stack buffer that fits most keys.
const keySpace = 128

func agentName(tenant, agent string) string { return tenant + "\x00" + agent }

// appendCellKey appends kind and key, by which a shard finds a cell.
func appendCellKey(b []byte, kind crdt.Kind, key string) []byte {
	return append(append(b, byte(kind)), key...)
}

// appendBucketCellKey appends the cell key of an agent's own bucket, in the agent's present epoch.
// The key of an inline limit continues with the encoding of that limit.
func (bn *binder) appendBucketCellKey(b []byte, tenant, agent string) []byte {
	var epoch crdt.HLC
	if bn.epochs.Any() {
		epoch = bn.epochs.Of(tenant, agent).Deleted
	}
	b = append(b, byte(crdt.KindBucket))
	return crdt.BucketKey{Tenant: tenant, Agent: agent, Epoch: epoch}.Append(b)
}

// appendGroup appends the prefix of the keys of limits that a policy's agents share.
func appendGroup(b []byte, tenant, policy string) []byte {
	return crdt.BucketKey{Tenant: tenant, Agent: policy}.Append(append(b, byte(crdt.KindBucket)))
}

// isGroup reports whether a cell key is that of a limit which agents share. owner is the length of
// the owner in the key.
func isGroup[K string | []byte](key K, owner int) bool {
	return crdt.Kind(key[0]) == crdt.KindBucket && isGroupTail(key[owner:])
}

// isGroupTail is isGroup for what follows the owner.
func isGroupTail[K string | []byte](rest K) bool {
	// The four bytes are the end of the policy's name, the epoch, which is always 0 for a group,
	// the mark that a limit follows, and crdt.ScopeGroup. The name of the limit comes after them.
	const tail = "\x00\x00\x00g"
	return len(rest) > len(tail) && string(rest[:len(tail)]) == tail
}

// tenantIn is the tenant of a key's owner: what is in front of the first 0x00.
func tenantIn(owner []byte) string {
	for i, b := range owner {
		if b == 0 {
			return string(owner[:i])
		}
	}
	return string(owner)
}

// bucketOf appends the cell key for q. It contains the inline limit, unless q has none, which a
// capacity of 0 means, or the agent's policy applies.
func (bn *binder) bucketOf(b []byte, q *ratelimit.Request) []byte {
	if q.Inline.Capacity == 0 || !bn.policies.Load().Table(q.Tenant).InlineDecidesAlone(q) {
		return bn.appendBucketCellKey(b, q.Tenant, q.Agent)
	}
	b = bn.appendBucketCellKey(b, q.Tenant, q.Agent)
	return q.Inline.AppendInline(b)
}

// placesKey returns the cell key of a limit that has neither sessions nor periods, such as a limit of concurrency.
func (bn *binder) placesKey(tenant, agent string, rule *ratelimit.Rule) []byte {
	key := policy.LimitKey(rule, "", 0)
	if rule.Scope == ratelimit.ScopeGroup {
		return key.Append(appendGroup(nil, tenant, rule.Group))
	}
	return key.Append(bn.appendBucketCellKey(nil, tenant, agent))
}

// AgentOf returns the agent whose bucket has a key, as tenant 0x00 agent. ok is false for a bucket that agents share.
func AgentOf(key string) (agent string, ok bool) {
	agent = ownerOf(key)
	return agent, !isGroupTail(key[len(agent):])
}
